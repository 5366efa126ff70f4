// Package transfer has the commands that move data into and out of a broker. export and import copy
// queues, keys and timers as lines of JSON; backup and restore copy the whole data directory; queue restore
// joins a restore, an export and an import to undo a mistake (undo.go); debug saves profiles and metrics.
package transfer

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/disk/encryption"
	"queend/internal/queue/consume"
)

// exportLine is one line of an export. Kind determines which fields are set.
type exportLine struct {
	// Kind is queue, flow, flowKey, message, deadLetter, group, filteredGroup, job, run, kv, timer or empty.
	Kind string `json:"kind"`

	Queue         string          `json:"queue"`
	Namespace     string          `json:"namespace,omitempty"`
	Task          string          `json:"task,omitempty"`
	Options       json.RawMessage `json:"options,omitempty"`
	Merge         bool            `json:"merge,omitempty"` // the queue keeps its other options
	Partition     string          `json:"partition,omitempty"`
	TransactionID string          `json:"transactionId,omitempty"`
	Payload       json.RawMessage `json:"payload,omitempty"`
	PayloadText   string          `json:"payloadText,omitempty"` // see exactLine
	Headers       json.RawMessage `json:"headers,omitempty"`
	Offset        *int64          `json:"offset,omitempty"`
	Time          string          `json:"time,omitempty"`
	Group         string          `json:"group,omitempty"`
	Priority      int             `json:"priority,omitempty"`
	OriginalID    string          `json:"originalId,omitempty"`

	OriginalTransactionID string `json:"originalTransactionId,omitempty"`

	Annotations map[string]string `json:"annotations,omitempty"` // of a queue

	// See exportdone.go.
	Groups    []client.ImportedGroup `json:"groups,omitzero"`     // of a queue
	Pauses    map[string]int64       `json:"pauses,omitempty"`    // of those groups, in seconds; 0: no end
	Done      []string               `json:"done,omitempty"`      // the groups that have completed a message
	OnlyGroup string                 `json:"onlyGroup,omitempty"` // the group that a message was replayed to
	Cancelled []string               `json:"cancelled,omitempty"` // the groups for which it is cancelled; "": all

	MissedBy []string `json:"-"` // those of Done that have registered after the message, in the mode "new"

	Job *jobOutcome     `json:"job,omitempty"`
	Run json.RawMessage `json:"run,omitempty"` // also of a message; see runs.go

	// Fields of a dead letter.
	ID         string  `json:"id,omitempty"`
	Error      string  `json:"error,omitempty"`
	LastError  string  `json:"lastError,omitempty"`
	RetryCount int64   `json:"retryCount,omitempty"`
	Attempts   int64   `json:"attempts,omitempty"`
	EnqueuedAt string  `json:"enqueuedAt,omitempty"`
	Producer   *string `json:"producerSub,omitempty"`

	// Fields of a group.
	Mode       string          `json:"mode,omitempty"`
	Start      string          `json:"start,omitempty"`
	Conflation bool            `json:"conflation,omitempty"`
	Cursors    []client.Cursor `json:"cursors,omitempty"`
	Where      string          `json:"where,omitempty"`

	// Fields of a flow policy, and of one of its keys, which has Key too.
	Policy   *client.FlowPolicy  `json:"policy,omitempty"`
	Override *client.KeyOverride `json:"override,omitempty"`
	Paused   bool                `json:"paused,omitempty"`
	Until    string              `json:"until,omitempty"` // empty if the pause lasts until a resume

	// Fields of a row of the key-value store, which also has Namespace. A timer has Key too, and a
	// message may have ExpiresAt.
	Key       string          `json:"key,omitempty"`
	Value     json.RawMessage `json:"value,omitempty"`
	ExpiresAt string          `json:"expiresAt,omitempty"`
	Forever   bool            `json:"forever,omitempty"`

	// Fields of a timer.
	DeliverAt  string  `json:"deliverAt,omitempty"`
	Cron       string  `json:"cron,omitempty"`
	TimeZone   string  `json:"timeZone,omitempty"`
	Base64     *string `json:"payloadBase64,omitempty"` // replaces a Payload that is not JSON
	Follow     bool    `json:"follow,omitempty"`
	Encrypted  bool    `json:"encrypted,omitempty"`
	TTLSeconds int     `json:"ttlSeconds,omitempty"`

	// The first and the last line are marked, so that import can detect truncation. Extra
	// fields, unlike extra lines, do not disturb readers that do not know them. Only an
	// export without content has a line of the kind "empty" to carry the marks.
	First bool `json:"first,omitempty"`
	Last  bool `json:"last,omitempty"`
	Lines int  `json:"lines,omitempty"` // on the last line: how many the export has
}

// exporter writes queues as JSON lines. It needs only routes that every Queen MQ
// server with reads by offset has, so any of them can be the source.
type exporter struct {
	*remote.Remote
	out        *bufio.Writer
	progress   *command.Progress
	messages   int
	lines      int
	toTerminal bool
	pending    *exportLine             // the newest line; it is written once it is known whether it is the last
	ends       map[partitionName]int64 // next offset of the partitions that were exported

	// The flags that narrow an export:
	onlyPartition string
	before        time.Time
	undo          *undoFilter // narrows it instead, for queue restore

	lacksCompletions bool                              // see completions
	announced        map[string][]client.ImportedGroup // by queue
	seen             map[string]contents               // of each queue, before it was read

	scheduled map[jobName][]*exportLine // the timers that fire once; see noteNamesake

	options struct{ DedupWindowSeconds int64 } // of the queue that is being written

	timers, keys int
	ciphertexts  int             // timers whose payload is encrypted
	unprotected  map[string]bool // queues that their timers would create encrypted, and that have no line yet

	childQueues map[string]bool // other queues with children that an exported job waits for

	deadEnvelopes int // dead letters whose payload looks encrypted
	groupNames    []string
	hasPermits    bool // the namespace of locks was left out
}

// partitionName identifies a partition across queues.
type partitionName struct{ queue, partition string }

func newExporter(r *remote.Remote) *exporter {
	return &exporter{
		Remote: r, ends: map[partitionName]int64{}, unprotected: map[string]bool{}, seen: map[string]contents{},
		childQueues: map[string]bool{},
	}
}

func ExportCommand(c *command.Console) *cli.Command {
	r := remote.New(c, "export", "", "print queues and their messages as JSON lines",
		`Prints queues as JSON lines for queend import: each queue with its options and flow
policies, its retained messages in partition order and its dead letters, then the
groups with their cursors, the outcomes and the steps of jobs, the key-value store
and the pending timers. Locks and the state of streams are left out. Takes no lease
and moves no cursor. Covers one tenant: that of -tenant, or else the default tenant.`)
	var queue string
	r.StringFlag(&queue, "queue", "export only this queue with its timers, and no keys")
	e := newExporter(r)
	r.StringFlag(&e.onlyPartition, "partition", "leave out the messages outside this partition, or this pool of jobs")
	r.TimeFlag(&e.before, "before", "leave out the messages that were pushed at or after this `TIME`")
	return r.Action(0, 0, func() int {
		if err := r.NotEmpty("partition"); err != nil {
			return r.UsageError(err)
		}
		e.progress, e.toTerminal = c.Progress(), command.IsTerminal(c.Stdout)
		err := e.writeTo(c.Stdout, queue)
		if remote.HasStatus(err, http.StatusNotFound) && queue != "" {
			return e.QueueFailed(queue, errors.Unwrap(err))
		}
		if err != nil {
			return e.Failed(err)
		}
		fmt.Fprintf(c.Stderr, "%s exported\n", command.Count(e.messages, "message"))
		e.noteKeyed(queue)
		if queue != "" {
			e.noteChildQueues()
		}
		e.noteOmissions()
		if e.ciphertexts+e.deadEnvelopes > 0 && e.NoteWrongKey("the export has ciphertext in place of some payloads") {
			return exit.Failure
		}
		return exit.OK
	})
}

// writeTo writes a whole export of one queue, or of everything if queue is "".
func (e *exporter) writeTo(out io.Writer, queue string) error {
	defer e.progress.End()
	e.out = bufio.NewWriterSize(out, 1<<20)
	err := e.all(queue)
	if err == nil {
		err = e.finish()
	}
	return cmp.Or(err, e.out.Flush())
}

// noteOmissions warns about data in the broker that the export does not cover.
func (e *exporter) noteOmissions() {
	e.NotePauses()
	e.noteChanges()
	if e.Tenant != "" {
		return
	}
	ctx, cancel := e.Context(0)
	defer cancel()
	switch has, err := e.HasTenants(ctx); {
	case err != nil:
		e.Note("only the default tenant was exported, and it is not known whether there are others: %v", err)
	case has:
		e.Note("this broker has tenants, and only the default tenant was exported; export each with -tenant, or use queend backup")
	}
}

// contents changes when a queue gets a message, or gains or loses dead letters.
type contents struct {
	newest      string
	deadLetters int64
}

func contentsOf(q *client.QueueDetail) contents {
	c := contents{deadLetters: q.Totals.DeadLetter}
	for _, p := range q.Partitions {
		if p.NewestMessage != nil {
			c.newest = max(c.newest, *p.NewestMessage)
		}
	}
	return c
}

// noteChanges warns those who would delete the source that it has more than the export.
func (e *exporter) noteChanges() {
	for _, name := range slices.Sorted(maps.Keys(e.seen)) {
		q, err := remote.Request(e.Remote, e.Queue, name)
		if err != nil {
			e.Note("it is not known whether queue %q has changed during the export: %v", name, err)
			return
		}
		if now, then := contentsOf(&q), e.seen[name]; now.newest > then.newest || now.deadLetters != then.deadLetters {
			e.Note("queue %q has changed during the export, which may lack its newest messages; "+
				"before you delete it, stop its producers and workers and make the copy anew", name)
		}
	}
}

// all writes one queue, or everything if queue is "". Timers are read first, so that one that
// fires meanwhile is in the export as a timer, as a message or as both. They are written last,
// because an overdue one fires as soon as it is imported.
func (e *exporter) all(queue string) error {
	timers, err := e.readTimers(queue)
	if err != nil {
		return err
	}
	e.indexTimers(timers)
	names := []string{queue}
	if queue == "" {
		names, err = e.queueNames()
	} else if len(timers) > 0 {
		if _, err = remote.Request(e.Remote, e.Queue, queue); remote.HasStatus(err, http.StatusNotFound) {
			return e.writeTimers(timers) // the first one to fire will create the queue
		}
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := e.queue(name); err != nil {
			return fmt.Errorf("queue %q: %w", name, err)
		}
	}
	err = e.groups(names)
	for i := 0; i < len(names) && err == nil; i++ {
		err = e.jobs(names[i])
	}
	for i := 0; i < len(names) && err == nil; i++ {
		timers, err = e.runs(names[i], timers)
	}
	if err == nil && queue == "" {
		err = e.keyValues()
	}
	if err != nil {
		return err
	}
	return e.writeTimers(timers)
}

func (e *exporter) queueNames() (names []string, err error) {
	queues, err := remote.Read(e.Remote, e.Queues)
	for _, q := range queues {
		names = append(names, q.Name)
	}
	return names, err
}

// line adds a line to the export.
func (e *exporter) line(v exportLine) error {
	if e.undo != nil {
		if admitted := e.undo.admit(&v); !admitted || e.undo.onlyCounts {
			return nil
		}
	}
	before := e.pending
	v.First = before == nil
	e.pending = &v
	e.lines++
	if before == nil {
		return nil
	}
	return e.write(before)
}

// finish writes the last line, with its mark.
func (e *exporter) finish() error {
	if e.pending == nil {
		e.pending = &exportLine{Kind: "empty", First: true}
	}
	e.pending.Last, e.pending.Lines = true, e.lines
	return e.write(e.pending)
}

// write writes payloads byte for byte, except to a terminal.
func (e *exporter) write(v *exportLine) error {
	if e.toTerminal {
		command.PrintJSON(e.out, v)
		return e.OutputErr()
	}
	line, err := exactLine(*v)
	if err == nil {
		_, err = e.out.Write(line)
	}
	return err
}

func (e *exporter) queue(name string) error {
	ctx, cancel := e.Context(0)
	defer cancel()
	q, err := e.Queue(ctx, name)
	if err != nil {
		return err
	}
	delete(e.unprotected, name)
	e.options.DedupWindowSeconds = 0
	_ = json.Unmarshal(q.Options, &e.options) //nolint:errcheck // another server may have no such number
	e.seen[name] = contentsOf(&q)
	v := exportLine{
		Kind: "queue", Queue: name, Namespace: q.Namespace, Task: q.Task, Options: q.Options,
		Annotations: q.Annotations,
	}
	if err := e.announce(&v); err != nil {
		return err
	}
	if err := e.line(v); err != nil {
		return err
	}
	if err := e.flows(name); err != nil {
		return err
	}
	partitions := slices.DeleteFunc(remote.SelectPartitions(&q, e.onlyPartition),
		func(partition string) bool { return e.undo != nil && !e.undo.lostMessagesOf(partition) })
	for some := range slices.Chunk(byPool(partitions), pagesAhead) {
		pages, err := e.firstPages(name, some)
		if err != nil {
			return err
		}
		for i, pool := range some {
			if err := e.pool(name, pool, pages[i]); err != nil {
				return err
			}
		}
	}
	return e.deadLetters(name)
}

// The partitions whose first messages one request reads, and the bytes of each.
const (
	pagesAhead     = 256
	firstPageBytes = 32 << 10
)

// firstPages saves a request for the first partition of each pool, if that is small. It does so only for a restore,
// whose source does not change. Otherwise, or if the response was full, a page has no records.
func (e *exporter) firstPages(queue string, pools [][]string) (pages []client.Fetched, err error) {
	pages, from := make([]client.Fetched, len(pools)), make([]client.Position, len(pools))
	for round := 0; round < 2 && e.undo != nil; round++ { // the first may only tell where they start
		for i, pool := range pools {
			from[i] = client.Position{
				Queue: queue, Partition: pool[0], Offset: pages[i].LogStartOffset,
				MaxBytes: firstPageBytes, OriginalIDs: true,
			}
		}
		ctx, cancel := e.Context(0)
		pages, err = e.Fetch(ctx, from, 0)
		cancel()
		if !slices.ContainsFunc(pages, func(f client.Fetched) bool { return f.Error == remote.OutOfRange }) {
			break
		}
	}
	return pages, err
}

// partition yields the messages that the partition held at the first read, except
// those that retention removes in the meantime. f is that read, if it has records.
func (e *exporter) partition(queue, name string, f client.Fetched, yield func(*exportLine) bool) (err error) {
	var page completionPage
	var at, end int64
	for first := true; first || at < end; first = false {
		from := client.Position{Queue: queue, Partition: name, Offset: at, OriginalIDs: !e.lacksCompletions}
		if !first || len(f.Records) == 0 {
			f, err = fetch(e.Remote, from)
		}
		switch {
		case err != nil:
			return err
		case f.Error == remote.OutOfRange && f.LogStartOffset > at:
			at = f.LogStartOffset
			end = max(end, f.HighWatermark)
			e.ends[partitionName{queue, name}] = end
			continue
		case f.Error != "":
			return errors.New(f.Error)
		}
		if first || end == 0 {
			end = f.HighWatermark
			e.ends[partitionName{queue, name}] = end
		}
		for _, rec := range f.Records {
			if rec.Offset >= end || e.isTooNew(&rec) {
				return nil
			}
			e.messages++
			at = rec.Offset + 1
			v := messageLine(queue, name, &rec)
			e.noteNamesake(&v)
			if err := e.addGroups(&v, &page); err != nil {
				return err
			}
			if !yield(&v) {
				return nil
			}
		}
		e.progress.Update("%d messages exported", e.messages)
		if len(f.Records) == 0 {
			return nil
		}
	}
	return nil
}

func (e *exporter) isTooNew(rec *client.Record) bool {
	if e.before.IsZero() {
		return false
	}
	pushed, valid := consume.ParseTime(rec.Time)
	return valid && pushed >= e.before.UnixMicro()
}

func messageLine(queue, partition string, rec *client.Record) exportLine {
	return exportLine{
		Kind: "message", Queue: queue, Partition: partition, TransactionID: rec.TransactionID, Payload: rec.Payload,
		Headers: rec.Headers, Offset: &rec.Offset, Time: rec.Time, Priority: rec.Priority, ExpiresAt: rec.ExpiresAt,
		OriginalID: rec.OriginalID, OriginalTransactionID: rec.OriginalTransactionID,
	}
}

func fetch(r *remote.Remote, from client.Position) (client.Fetched, error) {
	ctx, cancel := r.Context(0)
	defer cancel()
	found, err := r.Fetch(ctx, []client.Position{from}, 0)
	if err == nil && len(found) != 1 {
		err = fmt.Errorf("%d answers to one question", len(found))
	}
	if err != nil {
		return client.Fetched{}, err
	}
	return found[0], nil
}

// deadLetters writes the dead letters of a queue, oldest failure first. The broker
// lists the newest first, so new failures during paging cannot cause any to be
// skipped.
func (e *exporter) deadLetters(queue string) error {
	var all []client.DeadLetter
	query := url.Values{"queue": {queue}, "limit": {strconv.Itoa(remote.DeadLetterPageSize)}}
	if !e.lacksCompletions { // Queen's server lacks both
		query.Set("originalIds", "true")
	}
	for {
		var page client.DeadLetters
		query.Set("offset", strconv.Itoa(len(all)))
		ctx, cancel := e.Context(0)
		err := e.Get(ctx, "/api/v1/dlq", query, &page)
		cancel()
		if err != nil {
			return err
		}
		if len(page.Messages) == 0 {
			break
		}
		all = append(all, page.Messages...)
	}
	for _, d := range slices.Backward(all) {
		if encryption.IsEnvelope(d.Data) {
			e.deadEnvelopes++
		}
		if err := e.line(exportLine{
			Kind: "deadLetter", Queue: queue, Partition: d.Partition, TransactionID: d.TransactionID, Payload: d.Data, Headers: d.Headers,
			Offset: d.Offset, Time: d.FailedAt, Group: d.ConsumerGroup, ID: d.ID, Error: d.ErrorMessage, RetryCount: d.RetryCount,
			Attempts: d.Attempts, EnqueuedAt: d.EnqueuedAt, Producer: d.Producer, LastError: d.LastError, Priority: d.Priority,
			OriginalID: d.OriginalID, OriginalTransactionID: d.OriginalTransactionID,
		}); err != nil {
			return err
		}
	}
	return nil
}

// groups writes the groups on the queues that were exported, in the order of
// their names.
func (e *exporter) groups(queues []string) error {
	ctx, cancel := e.Context(0)
	defer cancel()
	groups, err := e.Groups(ctx)
	if err != nil {
		return err
	}
	cursors := map[string]map[string]groupOnQueue{}
	for i := range groups {
		g := &groups[i]
		if !slices.Contains(queues, g.QueueName) {
			continue
		}
		if cursors[g.Name] == nil {
			if cursors[g.Name], err = e.group(g.Name); err != nil {
				return fmt.Errorf("group %q: %w", g.Name, err)
			}
			e.groupNames = append(e.groupNames, g.Name)
		}
		v := groupLine(g)
		v.Cursors = e.cursors(g.QueueName, cursors[g.Name][g.QueueName])
		if err := e.line(v); err != nil {
			return err
		}
	}
	return nil
}

// groupOnQueue is the progress of a group on one queue, with the messages that a lag leaves out.
type groupOnQueue struct {
	Partitions []struct {
		Partition                    string
		OffsetLag, ReservedForOthers int64
	}
}

func (e *exporter) group(name string) (queues map[string]groupOnQueue, err error) {
	ctx, cancel := e.Context(0)
	defer cancel()
	segment := client.Path(name)
	if name == "lagging" { // the escape tells this group from the report of that name
		segment = "/%6Cagging"
	}
	err = e.Get(ctx, "/api/v1/consumer-groups"+segment, nil, &queues)
	return queues, err
}

// cursors returns the offsets at which a group resumes. The lag is read after the end
// of the partition, so a push in between can only move a cursor back. That causes a
// redelivery, never a skipped message.
func (e *exporter) cursors(queue string, g groupOnQueue) (out []client.Cursor) {
	for _, p := range g.Partitions {
		if end, exported := e.ends[partitionName{queue, p.Partition}]; exported {
			out = append(out, client.Cursor{Partition: p.Partition, Next: max(end-p.OffsetLag-p.ReservedForOthers, 0)})
		}
	}
	return out
}
