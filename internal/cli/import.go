package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/exit"
)

// importer makes of the lines of an export what they say.
type importer struct {
	*remote
	batch  []client.Item
	from   []origin // of the items of the batch
	bytes  int
	stored map[partitionName]spans

	// Hashes of the ids of the partition that messages are read of, to find
	// those it has twice; true once this run has stored one with it.
	at   partitionName
	ids  map[uint64]bool
	seed maphash.Seed

	options      map[string]json.RawMessage // by queue, as imported
	letters      client.Import              // to be filed together
	letterPlaces []string
	limit        batchLimit

	place   string // of the line being imported
	marks   exportMarks
	held    []exported      // lines of the queues whose retention is switched off
	resumed map[string]bool // queues that had some of their messages already
	missed  int64           // messages that retention removed before a resumed import

	queues, lines int
	sum           map[string]int
	made          client.Imported
	shown         *progress
}

// origin is where a message comes from.
type origin struct {
	offset int64 // in the exported partition, -1 when it is not known
	place  string
}

// cursorsAtOnce is how many cursors one request sets.
const cursorsAtOnce = 50_000

func importCommand(c *console) *cli.Command {
	m := &importer{
		stored: map[partitionName]spans{}, seed: maphash.MakeSeed(), options: map[string]json.RawMessage{},
		sum: map[string]int{}, resumed: map[string]bool{},
	}
	m.remote = c.newRemote("import", "", "load the output of export into a broker",
		`Reads an export from the standard input. Creates the queues with their options,
pushes the messages in order under their transaction ids, stores the dead letters
and sets the cursors of the groups. An interrupted import can be repeated while
the broker still remembers the ids (dedupWindowSeconds), and then adds only what
is missing. Retention stays off until the import is complete. Exits with 1 if a
message was not stored or the export is truncated.`)
	m.boolFlag(&m.marks.partial, "partial", "accept an export that lacks lines, such as a filtered one")
	return m.action(0, 0, m.run)
}

func (m *importer) run() int {
	m.shown = m.c.progress()
	err := m.all(m.c.stdin)
	m.shown.end()
	m.report()
	if err != nil {
		m.note("%v", err)
	}
	if len(m.held) > 0 {
		m.note("retention stays off for %d queues, %q the first, until an import of them succeeds", len(m.held), m.held[0].Queue)
	}
	if m.missed > 0 {
		m.note("groups miss %d messages that retention removed after an earlier import; delete the queues and import again", m.missed)
	}
	if err != nil || m.sum["failed"] > 0 || m.missed > 0 {
		return exit.Failure
	}
	if m.marks.unmarked && !m.marks.partial {
		m.note("this export does not mark its first and last line, so it is not known whether it is complete")
	}
	return exit.OK
}

func (m *importer) report() {
	if m.json {
		m.printJSON(map[string]int{
			"queues": m.queues, "queued": m.sum["queued"], "duplicates": m.sum["duplicate"], "failed": m.sum["failed"],
			"groups": m.made.Groups, "cursors": m.made.Cursors, "deadLetters": m.made.DeadLetters, "known": m.made.Known,
		})
		return
	}
	m.c.printf("%d queues, %d messages queued, %d known already, %d failed\n", m.queues, m.sum["queued"], m.sum["duplicate"], m.sum["failed"])
	m.c.printf("%d groups, %d cursors, %d dead letters, %d known already\n", m.made.Groups, m.made.Cursors, m.made.DeadLetters, m.made.Known)
}

func (m *importer) all(in io.Reader) error {
	for rec, err := range splitArrays(jsonValues(in)) {
		if err != nil {
			return err
		}
		m.lines++
		m.place = rec.place()
		if err := m.line(rec.data); err != nil {
			return located(m.place, err)
		}
		m.shown.say("%d lines imported", m.lines)
	}
	if err := m.flush(); err != nil {
		return err
	}
	if err := m.marks.end(m.place); err != nil || m.sum["failed"] > 0 {
		return err
	}
	return m.resumeRetention()
}

// locatedError is an error with the place in the input that caused it.
type locatedError struct{ error }

func (e locatedError) Unwrap() error { return e.error }

// located adds the place to an error that has none. That of a batch has the
// place of its own line, which is before the line being read.
func located(place string, err error) error {
	if errors.As(err, new(locatedError)) {
		return err
	}
	return locatedError{fmt.Errorf("%s: %w", place, err)}
}

func (m *importer) line(text []byte) error {
	var v exported
	if err := json.Unmarshal(text, &v); err != nil {
		return fmt.Errorf("not a line of an export: %w", err)
	}
	if err := m.marks.see(&v); err != nil {
		return err
	}
	if (v.Kind == "message" || v.Kind == "deadLetter") && v.Payload == nil {
		return fmt.Errorf("the %s has no payload", v.Kind)
	}
	if v.Kind == "message" {
		return m.message(&v, len(text))
	}
	if v.Kind == "deadLetter" {
		return m.letter(&v, len(text))
	}
	if err := m.flush(); err != nil {
		return err
	}
	switch v.Kind {
	case "queue":
		m.queues++
		return m.queue(&v)
	case "group":
		return m.group(&v)
	case "empty":
		return nil
	case "":
		return errors.New(`not a line of an export: it has no "kind"; queend push reads plain messages`)
	}
	return fmt.Errorf("%q is no kind of line of an export", v.Kind)
}

// queue configures a queue, with its retention switched off. Retention would
// take the groups imported so far for all there are, and remove what a later
// one has not read; and it would go on while an import is interrupted.
func (m *importer) queue(v *exported) error {
	var options map[string]json.RawMessage
	if len(v.Options) > 0 {
		if err := json.Unmarshal(v.Options, &options); err != nil {
			return fmt.Errorf("options: %w", err)
		}
	}
	hold := false
	for name, off := range map[string]string{"retentionEnabled": "false", "maxWaitTimeSeconds": "0"} {
		if value, set := options[name]; set && string(value) != off {
			options[name], hold = json.RawMessage(off), true
		}
	}
	warnings, err := m.setOptions(v, options)
	if err != nil {
		return err
	}
	for _, text := range warnings {
		// The others applied to the exported queue as well, or are about the retention just switched off.
		if strings.Contains(text, "encryption") {
			m.note("queue %q: %s", v.Queue, text)
		}
	}
	if _, again := m.options[v.Queue]; again {
		m.held = slices.DeleteFunc(m.held, func(earlier exported) bool { return earlier.Queue == v.Queue })
	}
	m.options[v.Queue] = v.Options
	if hold {
		m.held = append(m.held, *v)
	}
	return nil
}

// resumeRetention gives the queues the options that they were exported with.
func (m *importer) resumeRetention() error {
	for ; len(m.held) > 0; m.held = m.held[1:] {
		if _, err := m.setOptions(&m.held[0], m.held[0].Options); err != nil {
			return fmt.Errorf("queue %q: %w", m.held[0].Queue, err)
		}
	}
	return nil
}

func (m *importer) setOptions(v *exported, options any) (warnings []string, err error) {
	return m.configure(map[string]any{"queue": v.Queue, "namespace": v.Namespace, "task": v.Task, "options": options})
}

func (m *importer) configure(body map[string]any) (warnings []string, err error) {
	ctx, cancel := m.ctx(0)
	defer cancel()
	var answer struct{ Warnings []string }
	err = m.Post(ctx, "/api/v1/configure", body, &answer)
	return answer.Warnings, err
}

// flush pushes and files what has been gathered.
func (m *importer) flush() error {
	if err := m.push(); err != nil {
		return err
	}
	return m.file()
}

// message takes a message into the batch.
func (m *importer) message(v *exported, size int) error {
	if err := m.file(); err != nil {
		return err
	}
	item := client.Item{Queue: v.Queue, Partition: v.Partition, TransactionID: v.TransactionID, Payload: v.Payload}
	if len(v.Headers) > 0 {
		if err := json.Unmarshal(v.Headers, &item.Headers); err != nil {
			return err
		}
	}
	from := origin{-1, m.place}
	if v.Offset != nil {
		from.offset = *v.Offset
	}
	if at := (partitionName{v.Queue, v.Partition}); at != m.at || m.ids == nil {
		m.at, m.ids = at, map[uint64]bool{}
	}
	id := m.hash(v.TransactionID)
	if _, twice := m.ids[id]; twice {
		if err := m.push(); err != nil {
			return err
		}
		if m.ids[id] {
			return m.again(item, from)
		}
	}
	m.ids[id] = false
	m.batch, m.from = append(m.batch, item), append(m.from, from)
	if m.bytes += size; len(m.batch) >= pushItems || m.bytes >= pushBytes {
		return m.push()
	}
	return nil
}

func (m *importer) hash(id string) uint64 { return maphash.String(m.seed, id) }

// again pushes a message whose id an earlier one of its partition has as well,
// long enough before it not to be its duplicate. That one has just been
// pushed, so the window is closed for this one.
func (m *importer) again(item client.Item, from origin) (err error) {
	window := func(seconds any) error {
		_, err := m.configure(map[string]any{"queue": item.Queue, "mode": "merge", "options": map[string]any{"dedupWindowSeconds": seconds}})
		return err
	}
	was := m.window(item.Queue)
	if err := window(0); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, window(was)) }()
	m.batch, m.from = append(m.batch, item), append(m.from, from)
	return m.push()
}

// window is the queue's dedupWindowSeconds as imported, nil for the default.
func (m *importer) window(queue string) *int64 {
	var options struct{ DedupWindowSeconds *int64 }
	if err := json.Unmarshal(m.options[queue], &options); err != nil {
		return nil
	}
	return options.DedupWindowSeconds
}

// push pushes the batch and notes where its messages are now.
func (m *importer) push() error {
	if len(m.batch) == 0 {
		return nil
	}
	items, from := slices.Clone(m.batch), slices.Clone(m.from)
	m.batch, m.from, m.bytes = m.batch[:0], m.from[:0], 0
	at, err := m.limit.send(len(items), func(first, end int) error {
		results, err := m.pushItems(items[first:end])
		for i := range results {
			if err := m.pushed(&items[first+i], from[first+i], &results[i]); err != nil {
				return err
			}
		}
		return err
	})
	if err != nil {
		return located(from[at].place, err)
	}
	if w := m.window(m.at.queue); w != nil && *w == 0 {
		clear(m.ids) // only what is in one request is compared
	}
	return nil
}

// pushed notes what became of a message that was at an offset.
func (m *importer) pushed(item *client.Item, from origin, res *client.Pushed) error {
	m.sum[res.Status]++
	at := partitionName{item.Queue, item.Partition}
	switch {
	case res.Error != "":
		m.note("%s: %s: not stored: %s", from.place, res.TransactionID, res.Error)
	case res.Status == "buffered":
		return errors.New("push maintenance is on: what is pushed has no place yet")
	case res.Offset != nil && from.offset >= 0:
		m.stored[at] = append(m.stored[at], span{from.offset, *res.Offset, 1}).joined()
	}
	if res.Status == "duplicate" {
		m.resumed[item.Queue] = true
	}
	if res.Status == "queued" && at == m.at {
		m.ids[m.hash(item.TransactionID)] = true
	}
	return nil
}

// letter gathers a dead letter.
func (m *importer) letter(v *exported, size int) error {
	if err := m.push(); err != nil {
		return err
	}
	if v.Queue != m.letters.Queue {
		if err := m.file(); err != nil {
			return err
		}
	}
	l := client.ImportedLetter{
		ID: v.ID, Partition: v.Partition, ConsumerGroup: v.Group, TransactionID: v.TransactionID, Producer: v.Producer, Payload: v.Payload,
		Headers: v.Headers, ErrorMessage: v.Error, RetryCount: v.RetryCount, Attempts: v.Attempts, EnqueuedAt: v.EnqueuedAt,
	}
	if v.Offset != nil {
		l.Offset = m.stored[partitionName{v.Queue, v.Partition}].exactly(*v.Offset)
	}
	m.letters.Queue, m.letters.Letters = v.Queue, append(m.letters.Letters, l)
	m.letterPlaces = append(m.letterPlaces, m.place)
	if m.bytes += size; len(m.letters.Letters) >= pushItems || m.bytes >= pushBytes {
		return m.file()
	}
	return nil
}

// file files the dead letters that were gathered.
func (m *importer) file() error {
	if len(m.letters.Letters) == 0 {
		return nil
	}
	in, places := m.letters, m.letterPlaces
	m.letters, m.letterPlaces, m.bytes = client.Import{}, nil, 0
	at, err := m.limit.send(len(in.Letters), func(from, to int) error {
		return m.make(client.Import{Queue: in.Queue, Letters: in.Letters[from:to]})
	})
	if err != nil {
		return located(places[at], err)
	}
	return nil
}

// group makes a group and puts it where its cursors are now.
func (m *importer) group(v *exported) error {
	g := client.ImportedGroup{Name: v.Group, Mode: v.Mode, Start: v.Start, Conflation: v.Conflation}
	cursors := slices.Clone(v.Cursors)
	for i := range cursors {
		c := &cursors[i]
		c.Next = m.stored[partitionName{v.Queue, c.Partition}].next(c.Next)
	}
	limit := batchLimit(cursorsAtOnce)
	_, err := limit.send(len(cursors), func(from, to int) error {
		g.Cursors = cursors[from:to]
		return m.make(client.Import{Queue: v.Queue, Groups: []client.ImportedGroup{g}})
	})
	return err
}

func (m *importer) make(in client.Import) error {
	ctx, cancel := m.ctx(0)
	defer cancel()
	out, err := m.Import(ctx, in)
	m.made.Groups += out.Groups
	m.made.Cursors += out.Cursors
	m.made.DeadLetters += out.DeadLetters
	m.made.Known += out.Known
	if m.resumed[in.Queue] {
		m.missed += out.Missed
	}
	return err
}

// span says that messages that were at source and on are at target and on,
// count of them.
type span struct{ source, target, count int64 }

// spans are those of a partition, rising on both sides.
type spans []span

// joined joins the last one to the one before it where it goes on, and drops
// it where it goes back: that message is where an earlier one is.
func (s spans) joined() spans {
	if len(s) < 2 {
		return s
	}
	last, before := s[len(s)-1], &s[len(s)-2]
	end := before.target + before.count
	switch {
	case last.target < end || last.source < before.source+before.count:
		return s[:len(s)-1]
	case last.target == end && last.source == before.source+before.count:
		before.count++
		return s[:len(s)-1]
	}
	return s
}

// exactly is where the message is that was at source, nil where it is not
// here.
func (s spans) exactly(source int64) *int64 {
	i, found := slices.BinarySearchFunc(s, source, func(x span, source int64) int { return cmp.Compare(x.source, source) })
	if !found {
		i--
	}
	if i < 0 || source >= s[i].source+s[i].count {
		return nil
	}
	at := s[i].target + source - s[i].source
	return &at
}

// next is where a group goes on that went on at source: behind the last
// message before it.
func (s spans) next(source int64) int64 {
	i, _ := slices.BinarySearchFunc(s, source, func(x span, source int64) int { return cmp.Compare(x.source, source) })
	switch {
	case i > 0:
		return s[i-1].target + min(s[i-1].count, source-s[i-1].source)
	case len(s) > 0:
		return s[0].target
	}
	return 0
}
