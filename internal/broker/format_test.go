package broker

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/golden"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/test/harness"
)

// formats holds, for every format version, archives of a data directory after a kill and after a
// clean close, and an inventory of their contents:
//
//	<version>/killed.tar.gz closed.tar.gz contents.txt
//
// These files never change. With -update, those of datadir.FormatVersion are created if they are
// missing.
const formats = "testdata/formats"

// formatClock is when populate begins.
const formatClock = 1_700_000_000 * state.Second

// formatRig opens a directory with the settings that the archives were written with.
func formatRig(t *testing.T, dir string) *rig {
	return newRig(t, func(c *engine.Config) {
		c.Dir, c.EncryptionKey, c.TraceRetentionSeconds, c.HistoryDays = dir, bytes.Repeat([]byte{7}, 32), 30*24*3600, 90
		c.CheckpointBytes = 64 << 10 // small enough that deltas are written
	})
}

// inventory lists a broker's logical state, one entity per line. It leaves out file positions, so
// it is the same in every format.
func (r *rig) inventory() []string {
	r.Helper()
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	s := r.b.Engine.State
	for _, q := range s.Queues {
		add("queue %q of %v id %v namespace %q task %q created %d implicit %v dead letters %d",
			q.Name, q.Tenant, q.UUID, q.Namespace, q.Task, q.Created, q.Implicit, q.DeadLetters.Len())
		for _, o := range state.OptionTable {
			add("%s", optionLine(q.Name, &o, &q.Options))
		}
		for _, g := range q.Groups {
			add("group %q on %q created %d mode %q conflation %v seed %d start %d popped %v",
				g.Name, q.Name, g.Created, g.Mode, g.Conflation, g.Seed, g.Start, g.Popped)
			if g.PausedUntil != 0 {
				add("pause of %q on %q until %d", g.Name, q.Name, g.PausedUntil)
			}
		}
	}
	for p := range s.Partitions.All() {
		at := fmt.Sprintf("%q/%q", p.Queue.Name, p.Name)
		add("partition %s id %v internal %v created %d last push %d last use %d from %d to %d",
			at, p.UUID, !p.Listed, p.Created, p.LastPush, p.LastUse, p.Start, p.End)
		if p.First > 0 {
			add("first offset of %s: %d", at, p.First)
		}
		for _, m := range readAll(r.T, r.b, p) {
			add("message %s/%d id %v txn %q trace %v producer %v %q headers %q encrypted %v pushed %d payload %q",
				at, m.Offset, m.ID, m.TxnID, m.TraceID, m.HasProducer, m.Producer, m.Headers, m.Encrypted, m.Time, m.Payload)
			if m.Priority != 0 || m.TTLSeconds != 0 {
				add("terms of %s/%d priority %d lifetime %d", at, m.Offset, m.Priority, m.TTLSeconds)
			}
		}
		for _, x := range p.Reservations() {
			add("reservation %s from %d to %d for %q", at, x.First, x.Last, x.Group)
		}
		for cur := range p.Cursors.All() {
			if g := s.Groups[cur.Group]; g != nil {
				add("%s", cursorLine(fmt.Sprintf("%s of %q", at, g.Name), cur))
				if text := p.Metadata(g.ID); text != "" {
					add("metadata %s of %q: %q", at, g.Name, text)
				}
			}
		}
	}
	for _, l := range s.Labels {
		add("label %v %q %q %q mode %q conflation %v seed %d", l.Tenant, l.Namespace, l.Task, l.Group, l.Mode, l.Conflation, l.Seed)
	}
	for _, l := range s.DeadLetters {
		add("dead letter %v of %q/%q offset %d group %q failed %d, stored at %d",
			l.ID, l.Queue.Name, s.Partitions.Get(l.Partition).Name, l.Offset, l.Group, l.FailedAt, l.StoredAt)
	}
	add("switches: pushes %v pops %v, spooled %d", s.Maintenance, s.PopMaintenance, r.b.Admin.SpoolStatus().Buffered)
	t := s.Totals
	add("totals push %d %d pop %d %d ack %d %d failed %d transactions %d dead letters %d", t.PushRequests, t.PushMessages,
		t.PopRequests, t.PopMessages, t.AckRequests, t.AckMessages, t.AckFailed, t.Transactions, t.DeadLetters)
	lines = append(lines, keyedInventory(s)...)
	lines = append(lines, steadyInventory(s)...)
	lines = append(lines, annotationsInventory(s)...)
	lines = append(lines, runsInventory(s)...)
	// A start moves the spool files of a sample into the state, so only the count above and a drain check the spool.
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, `"\x00spool`) })
	own := strings.NewReplacer(fmt.Sprintf("%q", state.TracesQueue), "traces", fmt.Sprintf("%q", state.HistoryQueue), "history",
		fmt.Sprintf("%q", state.TimersQueue), "timers")
	for i := range lines {
		lines[i] = own.Replace(lines[i])
	}
	slices.Sort(lines)
	return lines
}

func optionLine(queue string, o *state.Option, in *state.Options) string {
	return fmt.Sprintf("option %q %s=%v", queue, o.Name, o.Of(in))
}

func cursorLine(of string, cur *state.Cursor) string {
	line := fmt.Sprintf("cursor %s at %d delivered %d settled %v %d %d", of, cur.Committed, cur.LastDelivery, cur.Settled, cur.SettledFrom, cur.SettledTo)
	if l := cur.Inflight; l != nil {
		line += fmt.Sprintf(" lease %v until %d since %d end %d conflated %v retry %d not before %d attempt %d to %d: %d isolate %d head %d: %d",
			l.Lease, l.LeaseUntil, l.Claimed, l.BatchEnd, l.Conflated, l.Retry, l.NotBefore, l.AttemptStart, l.AttemptEnd, l.Attempts,
			l.Isolate, l.HeadOffset, l.HeadAttempts)
		if l.Worker != "" || l.RetryFor != 0 {
			line += fmt.Sprintf(" worker %q retry for %d", l.Worker, l.RetryFor)
		}
		if l.Errors != nil {
			line += fmt.Sprintf(" errors %v", l.Errors.List)
		}
		if l.Failures != nil {
			line += fmt.Sprintf(" failures %v", l.Failures.List)
		}
		if l.Jobs != nil {
			line += fmt.Sprintf(" next job %d", l.Jobs.Next)
			for s := range l.Jobs.Overlapping(0, l.Jobs.Next) {
				line += fmt.Sprintf(", %d to %d lease %v %v %v of %q times %d %d %d counts %d %d %d error %v",
					s.First, s.Last, s.Lease, s.Unacked, s.Received, s.Worker, s.FirstAt, s.Claimed, s.Until,
					s.Deliveries, s.Failures, s.Losses, s.Error)
			}
		}
		if l.Nack != nil {
			line += fmt.Sprintf(" nack %v", *l.Nack)
		}
	}
	return line
}

// compareInventories returns the lines that only want has, and those that only got has. Options
// that were added after want was written are ignored if they have their default value.
func compareInventories(want, got []string) (missing, surplus []string) {
	for _, line := range want {
		if !slices.Contains(got, line) {
			missing = append(missing, line)
		}
	}
	defaults := state.DefaultOptions()
	for _, line := range got {
		if slices.Contains(want, line) {
			continue
		}
		later := slices.ContainsFunc(state.OptionTable, func(o state.Option) bool {
			at, now, _ := strings.Cut(line, " "+o.Name+"=")
			known := slices.ContainsFunc(want, func(w string) bool { return strings.HasPrefix(w, at+" "+o.Name+"=") })
			_, standard, _ := strings.Cut(optionLine("", &o, &defaults), "=")
			return strings.HasPrefix(line, "option ") && !known && now == standard
		})
		if !later {
			surplus = append(surplus, line)
		}
	}
	return missing, surplus
}

// migrated returns the inventory of a sample as it is after a start, which makes its spread queues parallel (P11).
func migrated(stored []string) []string {
	lines := slices.Clone(stored)
	for _, line := range stored {
		if queue, number, is := strings.Cut(line, " spreadPartitions="); is && number != "0" {
			lines = slices.DeleteFunc(lines, func(l string) bool { return strings.HasPrefix(l, queue+" delivery=") })
			lines = append(lines, queue+" delivery=true")
		}
	}
	return lines
}

func (r *rig) wantInventory(when string, want []string) {
	r.Helper()
	if missing, surplus := compareInventories(migrated(want), r.inventory()); len(missing)+len(surplus) > 0 {
		r.Fatalf("%s: missing:\n%s\nsurplus:\n%s", when, strings.Join(missing, "\n"), strings.Join(surplus, "\n"))
	}
}

// populate stores every kind of data that a format must carry, spread over a base checkpoint, a
// delta and the log after it. It calls more before each of the three ends.
func (r *rig) populate(more func(stage string)) {
	r.settings("q", "leaseTime=120", "retryLimit=1", "completedRetentionSeconds=60", "retentionEnabled=true", "maxDeliveries=9")
	r.settings("secret", "encryptionEnabled=true", "dedupWindowSeconds=0")
	r.settings("brief", "maxWaitTimeSeconds=60")
	r.pushTo("brief", "p", "b1", "b2")
	r.described("q", "p", "a")
	r.push("b", "c", "d", "e", "f")
	r.pushTo("q", "other", "o1", "o2")
	r.pushTo("secret", "p", "hidden")
	r.pushTo("shop.orders.eu", "p", "s1")
	r.pushTo("shop.orders.us", "p", "s2")
	r.pushTo("short", "p", "gone")
	r.popP("audit", 2).ack("a=completed b=completed")
	r.popReq(func(q *consume.PopRequest) {
		q.Discovery, q.Queue, q.Namespace, q.Task, q.Group = true, "", "shop", "orders", "router"
	})
	r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Conflation, q.Pinned, q.Partition = "latest", true, true, "other"
	})
	r.popP("", 3).ack("a=completed b=failed c=completed")
	r.said(r.popP("", 3).ack("b=failed:still-none"), "dlq")
	r.trace(r.part("p").UUID.String(), "a", `{"step":1}`, "order-7")
	more("base")
	r.flushed()
	r.checkpointed(true)

	r.later(61 * state.Second)
	r.b.Telemetry.SaveHistory(false)
	r.b.retention.Run()
	r.pushTo("brief", "p", "b3")
	r.push("g", "h")
	r.said(r.popP("audit", 4).ack("c=dlq:poison d=retry~60000"), "dlq ok")
	r.pushTo("late", "p", "l1")
	r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Mode = "late", "live", "new" })
	_, err := r.b.Admin.DeleteQueue(r.Context(), state.DefaultTenant, "short")
	r.must(err)
	more("delta")
	r.checkpointed(false)

	r.described("q", "tail", "t1")
	r.pushTo("secret", "p", "hidden too")
	r.popP("", 2).ack("c=completed")
	r.said(r.popP("side", 1).ack("a=dlq:side"), "dlq")
	r.trace(r.part("p").UUID.String(), "b", `{"step":2}`, "order-7", "order-8")
	_, err = r.b.Admin.SetSubscription(r.Context(), state.DefaultTenant, "live", formatClock)
	r.must(err)
	more("log")
	r.b.Telemetry.SaveHistory(true)
}

// populateSpool turns maintenance on, so it comes last.
func (r *rig) populateSpool() {
	r.maintenance(true)
	r.spoolTo("q", "spooled", "s1", "s2")
	r.b.Telemetry.SaveHistory(true)
}

// populateFormat2 stores what format 2 adds, in a queue of its own.
func (r *rig) populateFormat2(queue string) {
	r.settings(queue, "retryScope=message", "maxMessages=9", "maxBytes=9000", "overflow=dropOldest", "deadLetterRetentionSeconds=999")
	r.pushTo(queue, "p", "a", "b", "c")
	pop := func(group string) *popped {
		return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Queue, q.Group, q.Batch, q.Caller.Worker = queue, group, 3, "worker-1" })}
	}
	pop("g").ack("a=dlq:bad b=failed")
	letter := r.page(func(q *deadletter.DeadLetterQuery) { q.Queue = &queue }).Letters[0]
	_, err := r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, letter.ID,
		deadletter.ReplayTarget{OnlyGroup: true}, nil)
	r.must(err)
	pop("holding")
	r.pause(queue, "g", 0)
	r.pause(queue, "holding", 500)
	r.resume(queue, "holding")
}

// popP claims messages of partition p of q.
func (r *rig) popP(group string, n int) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) {
		q.Pinned, q.Partition, q.Group, q.Batch = true, "p", group, n
	})}
}

// described pushes a message with every optional field set.
func (r *rig) described(queue, part, id string) {
	r.Helper()
	producer := "someone"
	_, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, &producer, []produce.PushItem{{
		Queue: queue, Partition: part, TxnID: []byte(id), TraceID: queend.ID{0: 9, 15: 1}, Headers: []byte(`{"source":"shop"}`), Payload: []byte(`{"id": "` + id + `"}`),
	}})
	r.must(err)
}

// settings configures a queue with options of the form name=value.
func (r *rig) settings(queue string, options ...string) {
	r.Helper()
	c := admin.Configure{Tenant: state.DefaultTenant, Queue: queue}
	for _, o := range options {
		name, value, _ := strings.Cut(o, "=")
		s := state.Setting{Name: name}
		if state.KindOf(name) != state.OptionInt {
			s.Bool, s.Text = value == "true", value
		} else if _, err := fmt.Sscan(value, &s.Int); err != nil {
			r.Fatal(err)
		}
		c.Settings = append(c.Settings, s)
	}
	_, err := r.b.Admin.Configure(r.Context(), c)
	r.must(err)
}

func (r *rig) checkpointed(base bool) {
	r.Helper()
	r.must(r.b.Store.Checkpointer.Run(base, false))
}

// writeFormat creates the archives of the current format.
func writeFormat(t *testing.T, to string) {
	r := formatRig(t, filepath.Join(t.TempDir(), "data"))
	r.populate(func(stage string) {
		r.populateFormat2(stage)
		r.populateFormat5(stage)
		r.populateFormat6(stage)
		r.populateFormat7(stage)
		r.populateFormat4(stage)
		if stage != "log" {
			r.populatePages()
		}
	})
	r.populateSpool()
	want := r.inventory()
	settled(t, r.b)
	killed := copyDir(t, r.cfg.Dir)
	r.close()
	if err := os.MkdirAll(to, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, dir := range map[string]string{"killed": killed, "closed": r.cfg.Dir} {
		pack(t, filepath.Join(to, name+".tar.gz"), dir)
	}
	if err := os.WriteFile(filepath.Join(to, "contents.txt"), []byte(strings.Join(want, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func pack(t *testing.T, path, dir string) {
	t.Helper()
	var buf bytes.Buffer
	z := gzip.NewWriter(&buf)
	w := tar.NewWriter(z)
	err := errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), z.Close(), os.WriteFile(path, buf.Bytes(), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

func unpack(t *testing.T, path string) (dir string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	dir = filepath.Join(t.TempDir(), "data")
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return dir
		}
		if err != nil || !filepath.IsLocal(h.Name) {
			t.Fatal(h, err)
		}
		to := filepath.Join(dir, h.Name)
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(to, 0o700)
		} else {
			body, rerr := io.ReadAll(r)
			err = errors.Join(rerr, os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, body, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestDirectoriesOfEveryFormatOpenWithAllThatIsInThem(t *testing.T) {
	harness.SkipUnderRace(t)
	t.Parallel()
	for version := 1; version <= datadir.FormatVersion; version++ {
		if version == datadir.MemberFormat {
			continue
		}
		dir := filepath.Join(formats, fmt.Sprint(version))
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && golden.FlagUpdate() && version == datadir.FormatVersion {
			writeFormat(t, dir)
		}
		archives, err := filepath.Glob(filepath.Join(dir, "*.tar.gz"))
		if err != nil || len(archives) == 0 {
			t.Fatalf("format %d has no directory in %s: %v", version, dir, err)
		}
		for _, path := range archives {
			t.Run(strings.TrimSuffix(path[len(formats)+1:], ".tar.gz"), func(t *testing.T) { opensWhole(t, path) })
		}
	}
}

// opensWhole opens an archived directory, checks its contents, and runs requests on it.
func opensWhole(t *testing.T, path string) {
	list, err := os.ReadFile(filepath.Join(filepath.Dir(path), "contents.txt"))
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(list)), "\n")
	dir := unpack(t, path)
	if all := live(verified(t, dir)); len(all) > 0 {
		t.Fatalf("verify finds %v", all)
	}
	r := formatRig(t, dir)
	r.wantInventory("opened", want)
	if format, err := datadir.ReadFormat(dir); err != nil || format != datadir.FormatVersion {
		t.Errorf("a start leaves format %d: %v", format, err)
	}
	if got := r.tracesOf(r.part("p").UUID.String(), "b"); len(got) != 1 || string(got[0].Data) != `{"step":2}` || got[0].Queue != "q" {
		t.Errorf("traces of b: %+v", got)
	}
	if got := r.traceNames(); !strings.Contains(got, "order-7:2/2") || !strings.HasSuffix(got, "of 2") {
		t.Errorf("names of traces: %s", got)
	}
	if got, want := r.deadLetters(), "a:side c:poison b:still-none"; got != want {
		t.Errorf("dead letters %q, want %q", got, want)
	}
	count := func(prefix string) int64 {
		return int64(len(slices.DeleteFunc(slices.Clone(want), func(line string) bool { return !strings.HasPrefix(line, prefix) })))
	}
	two, four, five := count("reservation "), count("metadata "), count("errors of ") // the calls of populateFormat2, 4 and 5
	six := count(`queue "exact-`)
	two, five = two-six, five-six // populateFormat6 leaves a reservation and an error too
	seven := count(`queue "continued-`)
	pushed, failed := 19+4*two+2*four+14*five+21*six+12*seven, 4+2*two+2*five+6*six+2*seven
	if got := r.traffic(); got.PushMessages != pushed || got.AckFailed != failed {
		t.Errorf("traffic: %+v", got)
	}
	r.flushed()
	r.checkpointed(true)
	r.reopen()
	r.wantInventory("opened again", want)

	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	spooled := r.popReq(func(q *consume.PopRequest) { q.Pinned, q.Partition, q.Group = true, "spooled", "g" })
	(&popped{r, spooled}).want("s1 s2")
	r.b.Telemetry.SaveHistory(true)
	later := r.inventory()
	r.reopen()
	r.wantInventory("after some work", later)
}

func TestALaterFormatIsRefusedSayingSoAndNothingIsChanged(t *testing.T) {
	c := newClock()
	dir, _ := storedWorld(t, c)
	text := fmt.Sprintf("queend %d\n", datadir.NewestFormat+1)
	if err := os.WriteFile(filepath.Join(dir, "FORMAT"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	before := contents(t, dir)
	_, err := Open(testConfig(dir, c))
	if !errors.Is(err, datadir.ErrFormat) || errors.Is(err, datadir.ErrDamaged) {
		t.Fatal(err)
	}
	want := fmt.Sprintf("newer version of queend: %s: format %d, this program knows up to %d", dir, datadir.NewestFormat+1, datadir.NewestFormat)
	if !strings.HasSuffix(err.Error(), want) {
		t.Errorf("it says %q", err)
	}
	if !maps.Equal(before, contents(t, dir)) {
		t.Error("the directory was changed")
	}
	if err := os.WriteFile(filepath.Join(dir, "FORMAT"), []byte(fmt.Sprintf("queend %d\n", datadir.FormatVersion)), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Open(testConfig(dir, c))
	if err != nil {
		t.Fatal("the directory itself does not open:", err)
	}
	if err := r.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
}
