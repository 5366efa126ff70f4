package move

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/cli/console"
	"queend/internal/program/cli/remote"
	"queend/internal/program/exit"
	"queend/internal/service/timer"
)

// importer replays an export into a broker. Messages and dead letters are batched, and
// at most one of the two batches holds anything, which preserves the order of the
// input. Messages get new offsets, so stored maps the exported offsets to the new ones
// for the cursors and dead letters that follow.
type importer struct {
	*remote.Remote
	keyedImport
	termsImport
	batch  []client.Item
	from   []origin // one for each item of batch
	bytes  int
	stored map[partitionName]spans

	// ids holds the hashed transaction ids of the current partition, to find those that
	// occur twice. The value is true once this run has stored a message with the id.
	current partitionName
	ids     map[uint64]bool
	seed    maphash.Seed

	options             map[string]json.RawMessage // by queue, as imported
	unknownOptions      map[string]bool            // those that the broker lacks
	deadLetters         client.Import              // the pending batch of dead letters
	deadLetterLocations []string
	flowKeys            flowKeyBatch
	limit               remote.BatchLimit

	location     string // of the line being imported
	marks        exportMarks
	retentionOff []exportLine // lines of the queues whose heldOptions are switched off
	spread       map[string]*spreadQueue
	resumed      map[string]bool // queues that had some of their messages already
	missed       int64           // messages that retention removed before a resumed import

	queues, lines int
	statusCounts  map[string]int
	created       client.Imported
	progress      *console.Progress
}

// origin locates a message in the exported broker and in the input.
type origin struct {
	offset   int64 // in the exported partition, -1 when it is not known
	location string
	expires  time.Time // zero if it has no lifetime
}

// cursorsPerRequest is the maximum number of cursors that one request sets.
const cursorsPerRequest = 50_000

func ImportCommand(c *console.Console) *cli.Command {
	m := &importer{
		stored: map[partitionName]spans{}, seed: maphash.MakeSeed(), options: map[string]json.RawMessage{},
		statusCounts: map[string]int{}, resumed: map[string]bool{}, spread: map[string]*spreadQueue{},
		termsImport: termsImport{withoutPriorities: map[string]bool{}}, unknownOptions: map[string]bool{},
	}
	m.Remote = remote.New(c, "import", "", "load the output of export into a broker",
		`Reads an export from the standard input. Creates the queues with their options,
pushes the messages in order under their transaction ids, stores the dead letters
and sets the cursors of the groups. Then it stores the keys that do not exist yet
and schedules the timers. An interrupted import can be repeated while the broker
still remembers the ids (dedupWindowSeconds), and then adds only what is missing.
Retention stays off until the import is complete. Exits with 1 if a message was
not stored or the export is truncated.`)
	m.BoolFlag(&m.marks.partial, "partial", "accept an export that lacks lines, such as a filtered one")
	return m.Action(0, 0, m.run)
}

func (m *importer) run() int {
	m.progress = m.Progress()
	err := errors.Join(m.all(m.Stdin), m.finishTerms())
	m.progress.End()
	m.report()
	if err != nil {
		m.Note("%v%s", err, remote.NextStep(err))
	}
	if len(m.retentionOff) > 0 {
		m.Note("retention stays off for %s, %q the first, until an import succeeds; so do the limits",
			console.Count(len(m.retentionOff), "queue"), m.retentionOff[0].Queue)
	}
	m.noteSpreadOff()
	if m.missedSlots > 0 {
		m.Note("%s became due after the export; that message is not sent, and the next one is", console.Count(m.missedSlots, "recurring timer"))
	}
	if m.missed > 0 {
		m.Note("groups miss %d messages that retention removed after an earlier import; delete the queues and import again", m.missed)
	}
	if err != nil || m.statusCounts["failed"] > 0 || m.missed > 0 {
		return exit.Failure
	}
	if m.marks.unmarked && !m.marks.partial {
		m.Note("this export does not mark its first and last line, so it is not known whether it is complete")
	}
	return exit.OK
}

func (m *importer) report() {
	if m.JSON {
		m.PrintJSON(map[string]int{
			"queues": m.queues, "queued": m.statusCounts["queued"], "duplicates": m.statusCounts["duplicate"], "failed": m.statusCounts["failed"],
			"groups": m.created.Groups, "cursors": m.created.Cursors, "deadLetters": m.created.DeadLetters, "known": m.created.Known,
			"timers": m.scheduled, "keys": m.keys, "knownKeys": m.knownKeys, "expiredKeys": m.expiredKeys,
		})
		return
	}
	m.Printf("%s, %s queued, %d known already, %d failed\n",
		console.Count(m.queues, "queue"), console.Count(m.statusCounts["queued"], "message"), m.statusCounts["duplicate"], m.statusCounts["failed"])
	m.Printf("%s, %s, %s, %d known already\n",
		console.Count(m.created.Groups, "group"), console.Count(m.created.Cursors, "cursor"), console.Count(m.created.DeadLetters, "dead letter"), m.created.Known)
	if m.scheduled+m.keys+m.knownKeys+m.expiredKeys > 0 {
		m.Printf("%s, %s, %s known already, %d expired\n",
			console.Count(m.scheduled, "timer"), console.Count(m.keys, "key"),
			console.Count(m.knownKeys, "key"), m.expiredKeys)
	}
}

func (m *importer) all(in io.Reader) error {
	for rec, err := range console.SplitArrays(console.JSONValues(in)) {
		if err != nil {
			return err
		}
		m.lines++
		m.location = rec.Location()
		if err := m.line(rec.Data); err != nil {
			return located(m.location, err)
		}
		m.progress.Update("%d lines imported", m.lines)
	}
	if err := m.flush(); err != nil {
		return err
	}
	if err := m.marks.end(m.location); err != nil || m.statusCounts["failed"] > 0 {
		return err
	}
	for queue := range m.spread {
		if err := m.setSpreading(queue, true); err != nil {
			return err
		}
	}
	return m.resumeRetention()
}

// locatedError is an error that names the location in the input that caused it.
type locatedError struct{ error }

func (e locatedError) Unwrap() error { return e.error }

// located adds a location to an error that has none. The error of a batch already
// names its own line, which precedes the line being read.
func located(location string, err error) error {
	if errors.As(err, new(locatedError)) {
		return err
	}
	return locatedError{fmt.Errorf("%s: %w", location, err)}
}

func (m *importer) line(text []byte) error {
	var v exportLine
	if err := json.Unmarshal(text, &v); err != nil {
		return fmt.Errorf("not a line of an export: %w", err)
	}
	if err := m.marks.observe(&v); err != nil {
		return err
	}
	if (v.Kind == "message" || v.Kind == "deadLetter") && v.Payload == nil {
		return fmt.Errorf("the %s has no payload", v.Kind)
	}
	v.restorePayload()
	if err := m.admitPriority(&v); err != nil {
		return err
	}
	if v.Kind == "flowKey" {
		return m.addFlowKey(&v)
	}
	if err := m.storeFlowKeys(); err != nil { // a pause must be in place before the messages that follow it
		return err
	}
	if v.Kind == "message" {
		return m.addMessage(&v, len(text))
	}
	if v.Kind == "deadLetter" {
		return m.addDeadLetter(&v, len(text))
	}
	if v.Kind == "kv" {
		return m.addRow(&v, len(text))
	}
	if v.Kind == "timer" {
		return m.addTimer(&v, len(text))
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
	case "filteredGroup":
		if v.Where == "" {
			return errors.New("the filteredGroup has no where")
		}
		return m.group(&v)
	case "flow":
		return m.flow(&v)
	case "empty":
		return nil
	case "":
		return errors.New(`not a line of an export: it has no "kind"; queend push reads plain messages`)
	}
	return fmt.Errorf("%q is no kind of line of an export", v.Kind)
}

// heldOptions are the options that stay off during an import, each with the value that turns it off.
var heldOptions = map[string]string{
	"retentionEnabled": "false", "maxWaitTimeSeconds": "0", "maxMessages": "0", "maxBytes": "0",
}

// queue configures a queue with its heldOptions turned off. Otherwise retention would
// treat the groups imported so far as the only ones and remove messages that a later
// group has not read. It would also keep running while an import is interrupted. The limits
// would count consumed messages as backlog, because the groups come last.
func (m *importer) queue(v *exportLine) error {
	var options map[string]json.RawMessage
	if len(v.Options) > 0 {
		if err := json.Unmarshal(v.Options, &options); err != nil {
			return fmt.Errorf("options: %w", err)
		}
	}
	hold, effective := false, v.Options
	if m.noteSpread(v.Queue, options["spreadPartitions"]) && string(options["dedupWindowSeconds"]) == "0" {
		// A standard queue of SQS has no window, and a repeated import would store its messages again.
		delete(options, "dedupWindowSeconds")
		hold, effective = true, nil
	}
	for name, off := range heldOptions {
		if value, set := options[name]; set && string(value) != off {
			options[name], hold = json.RawMessage(off), true
		}
	}
	warnings, err := m.setOptions(v, options)
	if err != nil {
		return err
	}
	for _, text := range warnings {
		// configure has reported unknown options. The other warnings also applied to the source
		// queue, or concern the retention that was just turned off.
		if strings.Contains(text, "encryption") {
			m.Note("queue %q: %s", v.Queue, text)
		}
	}
	if _, again := m.options[v.Queue]; again {
		m.retentionOff = slices.DeleteFunc(m.retentionOff, func(earlier exportLine) bool { return earlier.Queue == v.Queue })
	}
	m.options[v.Queue] = effective
	m.notePriorities(v, string(options["priorities"]) == "true")
	if hold {
		m.retentionOff = append(m.retentionOff, *v)
	}
	if len(v.Annotations) == 0 {
		return nil
	}
	return m.sendImport(client.Import{Queue: v.Queue, Annotations: v.Annotations})
}

// resumeRetention gives the queues the options that they were exported with.
func (m *importer) resumeRetention() error {
	for ; len(m.retentionOff) > 0; m.retentionOff = m.retentionOff[1:] {
		if _, err := m.setOptions(&m.retentionOff[0], m.retentionOff[0].Options); err != nil {
			return fmt.Errorf("queue %q: %w", m.retentionOff[0].Queue, err)
		}
	}
	return nil
}

func (m *importer) setOptions(v *exportLine, options any) (warnings []string, err error) {
	if v.Merge {
		return m.configure(map[string]any{"queue": v.Queue, "mode": "merge", "options": options})
	}
	return m.configure(map[string]any{"queue": v.Queue, "namespace": v.Namespace, "task": v.Task, "mode": "replace", "options": options})
}

func (m *importer) configure(body map[string]any) (warnings []string, err error) {
	ctx, cancel := m.Context(0)
	defer cancel()
	var reply struct{ Warnings []string }
	err = m.Post(ctx, "/api/v1/configure", body, &reply)
	for _, name := range remote.UnknownOptions(reply.Warnings) {
		if !m.unknownOptions[name] {
			m.unknownOptions[name] = true
			m.Note("the broker has no option %q, so the queues are imported without it", name)
		}
	}
	return reply.Warnings, err
}

// flush sends the pending messages, dead letters, flow keys, keys and timers.
func (m *importer) flush() error {
	if err := m.push(); err != nil {
		return err
	}
	if err := m.storeDeadLetters(); err != nil {
		return err
	}
	if err := m.storeFlowKeys(); err != nil {
		return err
	}
	return m.flushKeyed()
}

// addMessage adds a message to the batch.
func (m *importer) addMessage(v *exportLine, size int) error {
	if err := m.storeDeadLetters(); err != nil {
		return err
	}
	if err := m.keepPartition(v); err != nil {
		return err
	}
	item := client.Item{Queue: v.Queue, Partition: v.Partition, TransactionID: v.TransactionID, Payload: m.withinDepth(v.Payload)}
	item.Priority = v.Priority
	if len(v.Headers) > 0 {
		if err := json.Unmarshal(v.Headers, &item.Headers); err != nil {
			return err
		}
	}
	from := origin{offset: -1, location: m.location}
	if v.ExpiresAt != "" {
		var err error
		if from.expires, err = timeOfMember("expiresAt", v.ExpiresAt); err != nil {
			return err
		}
	}
	if v.Offset != nil {
		from.offset = *v.Offset
	}
	if at := (partitionName{v.Queue, v.Partition}); at != m.current || m.ids == nil {
		m.current, m.ids = at, map[uint64]bool{}
	}
	id := m.hash(v.TransactionID)
	if _, twice := m.ids[id]; twice {
		if err := m.push(); err != nil {
			return err
		}
		if m.ids[id] {
			return m.pushRepeatedID(item, from)
		}
	}
	m.ids[id] = false
	m.batch, m.from = append(m.batch, item), append(m.from, from)
	if m.bytes += size; len(m.batch) >= remote.MaxPushItems || m.bytes >= remote.MaxPushBytes {
		return m.push()
	}
	return nil
}

// withinDepth wraps a payload that the broker would refuse. Earlier versions took those from timers (T28).
func (m *importer) withinDepth(payload []byte) json.RawMessage {
	if !timer.TooDeep(payload) {
		return payload
	}
	m.Note(`%s: the payload has more than %d levels, so it is imported as {"_raw_b64":"<its base64>"}`, m.location, timer.MaxDepth)
	return timer.Wrap(payload)
}

func (m *importer) hash(id string) uint64 { return maphash.String(m.seed, id) }

// pushRepeatedID pushes a message whose transaction id occurred earlier in its
// partition. In the source the two were further apart than the deduplication window.
// Here the earlier one was just pushed, so deduplication is turned off for this
// request.
func (m *importer) pushRepeatedID(item client.Item, from origin) (err error) {
	window := func(seconds any) error {
		_, err := m.configure(map[string]any{"queue": item.Queue, "mode": "merge", "options": map[string]any{"dedupWindowSeconds": seconds}})
		return err
	}
	was := m.dedupWindow(item.Queue)
	if err := window(0); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, window(was)) }()
	m.batch, m.from = append(m.batch, item), append(m.from, from)
	return m.push()
}

// dedupWindow is the queue's dedupWindowSeconds as imported, nil for the default.
func (m *importer) dedupWindow(queue string) *int64 {
	var options struct{ DedupWindowSeconds *int64 }
	if err := json.Unmarshal(m.options[queue], &options); err != nil {
		return nil
	}
	return options.DedupWindowSeconds
}

// push sends the batch and records the new offsets of its messages.
func (m *importer) push() error {
	if len(m.batch) == 0 {
		return nil
	}
	items, from := slices.Clone(m.batch), slices.Clone(m.from)
	m.batch, m.from, m.bytes = m.batch[:0], m.from[:0], 0
	at, err := m.limit.Send(len(items), func(first, end int) error {
		results, err := m.pushExpiring(items[first:end], from[first:end])
		for i := range results {
			if err := m.recordResult(&items[first+i], from[first+i], &results[i]); err != nil {
				return err
			}
		}
		return err
	})
	if err != nil {
		return located(from[at].location, err)
	}
	if w := m.dedupWindow(m.current.queue); w != nil && *w == 0 {
		clear(m.ids) // without a window, the broker compares ids only within a request
	}
	return nil
}

// pushExact makes one request, and returns one result for each item.
func (m *importer) pushExact(items []client.Item) (results []client.Pushed, err error) {
	body, err := pushBody(items)
	if err != nil {
		return nil, err
	}
	ctx, cancel := m.Context(0)
	defer cancel()
	if err := m.Post(ctx, "/api/v1/push", body, &results); err != nil {
		return nil, err
	}
	if len(results) != len(items) {
		return nil, fmt.Errorf("%d answers to %d messages", len(results), len(items))
	}
	return results, nil
}

// recordResult counts the result of one pushed message and maps its offset.
func (m *importer) recordResult(item *client.Item, from origin, res *client.Pushed) error {
	m.statusCounts[res.Status]++
	at := partitionName{item.Queue, item.Partition}
	switch {
	case res.Error != "":
		m.Note("%s: %s: not stored: %s", from.location, res.TransactionID, res.Error)
	case res.Status == "buffered":
		return errors.New("push maintenance is on: what is pushed has no place yet")
	case res.Offset != nil && from.offset >= 0:
		m.stored[at] = append(m.stored[at], span{from.offset, *res.Offset, 1}).mergeLast()
	}
	if res.Status == "duplicate" {
		m.resumed[item.Queue] = true
	}
	if res.Status == "queued" && at == m.current {
		m.ids[m.hash(item.TransactionID)] = true
	}
	return nil
}

// addDeadLetter adds a dead letter to the batch.
func (m *importer) addDeadLetter(v *exportLine, size int) error {
	if err := m.push(); err != nil {
		return err
	}
	if v.Queue != m.deadLetters.Queue {
		if err := m.storeDeadLetters(); err != nil {
			return err
		}
	}
	l := client.ImportedLetter{
		ID: v.ID, Partition: v.Partition, ConsumerGroup: v.Group, TransactionID: v.TransactionID, Producer: v.Producer,
		Headers: v.Headers, ErrorMessage: v.Error, RetryCount: v.RetryCount, Attempts: v.Attempts, EnqueuedAt: v.EnqueuedAt,
		LastError: v.LastError, Priority: v.Priority, Payload: m.withinDepth(v.Payload),
	}
	if v.Offset != nil {
		l.Offset = m.stored[partitionName{v.Queue, v.Partition}].translate(*v.Offset)
	}
	m.deadLetters.Queue, m.deadLetters.Letters = v.Queue, append(m.deadLetters.Letters, l)
	m.deadLetterLocations = append(m.deadLetterLocations, m.location)
	if m.bytes += size; len(m.deadLetters.Letters) >= remote.MaxPushItems || m.bytes >= remote.MaxPushBytes {
		return m.storeDeadLetters()
	}
	return nil
}

// storeDeadLetters sends the pending dead letters.
func (m *importer) storeDeadLetters() error {
	if len(m.deadLetters.Letters) == 0 {
		return nil
	}
	in, locations := m.deadLetters, m.deadLetterLocations
	m.deadLetters, m.deadLetterLocations, m.bytes = client.Import{}, nil, 0
	at, err := m.limit.Send(len(in.Letters), func(from, to int) error {
		body, err := lettersBody(in.Queue, in.Letters[from:to])
		if err != nil {
			return err
		}
		return m.postImport(in.Queue, body)
	})
	if err != nil {
		return located(locations[at], err)
	}
	return nil
}

// group creates a group and sets its cursors to the new offsets.
func (m *importer) group(v *exportLine) error {
	g := client.ImportedGroup{Name: v.Group, Mode: v.Mode, Start: v.Start, Conflation: v.Conflation, Where: v.Where}
	cursors := slices.Clone(v.Cursors)
	for i := range cursors {
		c := &cursors[i]
		c.Next = m.stored[partitionName{v.Queue, c.Partition}].translateCursor(c.Next)
	}
	limit := remote.BatchLimit(cursorsPerRequest)
	_, err := limit.Send(len(cursors), func(from, to int) error {
		g.Cursors = cursors[from:to]
		return m.sendImport(client.Import{Queue: v.Queue, Groups: []client.ImportedGroup{g}})
	})
	return err
}

func (m *importer) sendImport(in client.Import) error {
	out, err := remote.Request(m.Remote, m.Import, in)
	m.countImported(in.Queue, out)
	return err
}

func (m *importer) postImport(queue string, body any) error {
	ctx, cancel := m.Context(0)
	defer cancel()
	var out client.Imported
	err := m.Post(ctx, "/internal/import", body, &out)
	m.countImported(queue, out)
	return err
}

func (m *importer) countImported(queue string, out client.Imported) {
	m.created.Groups += out.Groups
	m.created.Cursors += out.Cursors
	m.created.DeadLetters += out.DeadLetters
	m.created.Known += out.Known
	if m.resumed[queue] {
		m.missed += out.Missed
	}
}

// span maps count consecutive offsets from source in the export to target in the
// importing broker.
type span struct{ source, target, count int64 }

// spans is the offset mapping of one partition. Both source and target ascend.
type spans []span

// mergeLast merges the last span into the previous one if it continues it. It drops
// the last span if it goes backwards, as it does for a duplicate of an earlier
// message.
func (s spans) mergeLast() spans {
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

// translate returns the new offset of an exported message, or nil if it was not
// imported.
func (s spans) translate(source int64) *int64 {
	i, found := slices.BinarySearchFunc(s, source, func(x span, source int64) int { return cmp.Compare(x.source, source) })
	if !found {
		i--
	}
	if i < 0 || source >= s[i].source+s[i].count {
		return nil
	}
	return new(s[i].target + source - s[i].source)
}

// translateCursor returns the new offset for a cursor at source: the one after the
// last imported message that precedes source.
func (s spans) translateCursor(source int64) int64 {
	i, _ := slices.BinarySearchFunc(s, source, func(x span, source int64) int { return cmp.Compare(x.source, source) })
	switch {
	case i > 0:
		return s[i-1].target + min(s[i-1].count, source-s[i-1].source)
	case len(s) > 0:
		return s[0].target
	}
	return 0
}
