package transfer

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"iter"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
)

// importer replays an export into a broker. Messages and dead letters are batched, and
// at most one of the two batches holds anything, which preserves the order of the
// input. Messages get new offsets, so partitions maps the exported offsets to the new ones
// for the cursors and dead letters that follow.
type importer struct {
	*remote.Remote
	keyedImport
	optionsImport
	jobImport
	runImport
	purged, deleted, overwrite bool // the flags
	permitted                  bool // see checkRole

	undo *undoImport // nil unless the input is from queue restore, and has only what was lost

	next  func() (inputLine, error) // returns io.EOF at the end
	ahead *readAhead                // nil unless the current export was read ahead

	batch      []message
	bytes      int
	partitions map[partitionName]*importedPartition

	// What the broker had before the import:
	used          map[string]*client.QueueDetail // see usedQueue
	groupStarts   map[string]map[string]string   // by queue and group
	overridden    map[flowKeyName]bool
	pendingTimers map[string]map[string]bool // by queue and key

	// ids holds the hashed transaction ids of the current partition, to find those that
	// occur twice.
	current partitionName
	ids     map[uint64]seenID
	seed    maphash.Seed
	// poolIDs keeps them for each pool of the current queue, whose partitions the broker compares (P6).
	poolIDs  map[string]map[uint64]seenID
	parallel map[string]bool // by queue; see deliversJobs

	unknownOptions      map[string]bool // those that the broker lacks
	deadLetters         client.Import   // the pending batch of dead letters
	deadLetterLocations []string
	flowKeys            flowKeyBatch
	limit               remote.BatchLimit

	location     string // of the line being imported
	marks        exportMarks
	retentionOff []exportLine    // lines of the queues whose heldOptions are switched off
	resumed      map[string]bool // queues that had some of their messages already
	missed       int64           // messages that retention removed before a resumed import
	removed      int             // messages that were not stored, because their queue has had and removed them
	earlyCursors int             // created with messages, and then counted as known by the lines of their groups

	queues, lines int
	expected      int // the messages of the input, or 0 if that is not known
	statusCounts  map[string]int
	created       client.Imported
	progress      *command.Progress
}

func newImporter() *importer {
	return &importer{
		partitions: map[partitionName]*importedPartition{}, used: map[string]*client.QueueDetail{},
		overridden: map[flowKeyName]bool{}, pendingTimers: map[string]map[string]bool{},
		seed:         maphash.MakeSeed(),
		statusCounts: map[string]int{}, resumed: map[string]bool{},
		optionsImport:  optionsImport{withoutPriorities: map[string]bool{}, keepsPriority: map[string]bool{}},
		unknownOptions: map[string]bool{},
		jobImport:      jobImport{names: map[jobName]*jobOutcome{}},
		runImport:      runImport{awaited: map[jobName][]childLink{}},
	}
}

func ImportCommand(c *command.Console) *cli.Command {
	m := newImporter()
	m.Remote = remote.New(c, "import", "", "load the output of export into a broker",
		`Reads an export from the standard input. Creates the queues with their options,
pushes the messages in order under their transaction ids, stores the dead letters
and sets the cursors of the groups. Then it stores the keys that do not exist yet
and schedules the timers. Producers and workers may go on meanwhile: the groups
get what they had not completed, and miss nothing else. An interrupted import can
be repeated, and then adds only what is missing. Retention stays off until the
import is complete. Exits with 1 if a message was not stored or the export is
truncated.`)
	m.BoolFlag(&m.purged, "purged",
		"undo a purge: store again the messages that the queue has removed, and nothing else")
	m.BoolFlag(&m.deleted, "deleted",
		"undo a deletion: leave out the timers, and give groups what they have missed since")
	m.BoolFlag(&m.overwrite, "overwrite", "replace pending timers, and all settings even if that removes messages")
	m.BoolFlag(&m.marks.partial, "partial", "accept an export that lacks lines, such as a filtered one")
	return m.Action(0, 0, m.run)
}

func (m *importer) run() int {
	if m.purged && m.deleted {
		return m.UsageError(errors.New("-purged and -deleted exclude each other"))
	}
	m.progress = m.Progress()
	err := m.readFrom(m.Stdin)
	m.report()
	return m.conclude(err)
}

// readFrom imports the whole input.
func (m *importer) readFrom(in io.Reader) error {
	defer m.progress.End()
	return errors.Join(m.all(in), m.finishOptions())
}

// advise returns a clause about a flag of import, unless the user has run another command.
func (m *importer) advise(clause string) string {
	if m.undo != nil {
		return ""
	}
	return clause
}

// conclude reports the error of readFrom and all that was left out, and returns the exit code.
func (m *importer) conclude(err error) int {
	if err != nil {
		m.Note("%v%s", err, remote.NextStep(err))
	}
	if len(m.retentionOff) > 0 {
		m.Note("retention stays off for %s, %q the first, until an import succeeds; so do the limits",
			command.Count(len(m.retentionOff), "queue"), m.retentionOff[0].Queue)
	}
	if m.missedSlots > 0 {
		m.Note("%s became due after the export; that message is not sent, and the next one is", command.Count(m.missedSlots, "recurring timer"))
	}
	if m.knownTimers > 0 {
		m.Note("left out %s that the broker has already or has fired%s",
			command.Count(m.knownTimers, "timer"), m.advise("; -overwrite replaces pending ones"))
	}
	if m.removed > 0 {
		advice := "-purged undoes a purge"
		if m.purged {
			advice = "if they were purged again, restore and export the moment before the later purge"
		}
		m.Note("left out %s that the queues have had and removed%s",
			command.Count(m.removed, "message"), m.advise("; "+advice))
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
	m.created.Known = max(m.created.Known-m.earlyCursors, 0)
	if m.JSON {
		m.PrintJSON(map[string]int{
			"queues": m.queues, "queued": m.statusCounts["queued"], "duplicates": m.statusCounts["duplicate"], "failed": m.statusCounts["failed"],
			"groups": m.created.Groups, "cursors": m.created.Cursors, "deadLetters": m.created.DeadLetters, "known": m.created.Known,
			"timers": m.scheduled, "keys": m.keys, "knownKeys": m.knownKeys, "expiredKeys": m.expiredKeys,
		})
		return
	}
	m.Printf("%s, %s queued, %d known already, %d failed\n",
		command.Count(m.queues, "queue"), command.Count(m.statusCounts["queued"], "message"), m.statusCounts["duplicate"], m.statusCounts["failed"])
	m.Printf("%s, %s, %s, %d known already\n",
		command.Count(m.created.Groups, "group"), command.Count(m.created.Cursors, "cursor"), command.Count(m.created.DeadLetters, "dead letter"), m.created.Known)
	if m.scheduled+m.keys+m.knownKeys+m.expiredKeys > 0 {
		m.Printf("%s, %s, %s known already, %d expired\n",
			command.Count(m.scheduled, "timer"), command.Count(m.keys, "key"),
			command.Count(m.knownKeys, "key"), m.expiredKeys)
	}
}

func (m *importer) all(in io.Reader) error {
	pull, stop := iter.Pull2(iter.Seq2[command.Record, error](command.SplitArrays(command.JSONValues(in))))
	defer stop()
	defer func() { m.ahead.close() }()
	m.next = func() (inputLine, error) {
		rec, err, more := pull()
		if !more {
			err = io.EOF
		}
		return inputLine{rec.Data, rec.Location()}, err
	}
	for line, err := m.next(); err != io.EOF; line, err = m.next() {
		if err != nil {
			return err
		}
		m.lines++
		m.location = line.Location
		if err := m.line(line.Data); err != nil {
			return located(m.location, err)
		}
		m.showProgress()
	}
	if err := m.flush(); err != nil {
		return err
	}
	if err := m.marks.end(m.location); err != nil || m.statusCounts["failed"] > 0 {
		return err
	}
	if err := m.linkChildren(); err != nil {
		return err
	}
	return m.resumeRetention()
}

func (m *importer) showProgress() {
	if m.expected == 0 {
		m.progress.Update("%d lines imported", m.lines)
		return
	}
	stored := m.statusCounts["queued"] + m.statusCounts["duplicate"]
	m.progress.Update("%d of %d messages restored", min(stored, m.expected), m.expected)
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
	v, err := m.marks.parse(text)
	if err != nil {
		return err
	}
	if v.First { // another export has offsets of its own
		if err := m.flush(); err != nil {
			return err
		}
		clear(m.partitions)
		m.ids, m.parallel = nil, nil
	}
	if err := m.checkRole(); err != nil {
		return err
	}
	if m.undo != nil {
		return m.apply(v, len(text))
	}
	if m.purged && v.Kind == "queue" {
		_, err = m.groupsOf(&v, false) // an older export must be read ahead
	}
	if m.purged && v.Kind != "message" && v.Kind != "" {
		return err
	}
	if m.deleted && v.Kind == "timer" { // timers outlive their queue, so one that is gone has fired or was cancelled
		return nil
	}
	return m.apply(v, len(text))
}

// checkRole imports no messages, so that a token without the role admin is refused before anything has changed.
func (m *importer) checkRole() (err error) {
	if !m.permitted {
		_, err = m.send(nil)
		m.permitted = err == nil
	}
	return err
}

// apply imports a line that has some bytes.
func (m *importer) apply(v exportLine, size int) error {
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
	if v.Run != nil {
		if err := m.noteAwaited(&v); err != nil {
			return err
		}
	}
	if v.Kind == "run" {
		return m.addRun(&v, size)
	}
	if v.Kind == "message" {
		return m.addMessage(&v, size)
	}
	if v.Kind == "deadLetter" {
		return m.addDeadLetter(&v, size)
	}
	if v.Kind == "job" {
		return m.addOutcome(&v, size)
	}
	if v.Kind == "kv" {
		return m.addRow(&v, size)
	}
	if v.Kind == "timer" {
		return m.addTimer(&v, size)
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

// flush sends the pending messages, dead letters, flow keys, outcomes, runs, keys and timers.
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
	if err := m.addNames(); err != nil {
		return err
	}
	if err := m.outcomes.flush(m.storeOutcomes); err != nil {
		return err
	}
	if err := m.runs.flush(m.storeRuns); err != nil {
		return err
	}
	return m.flushKeyed()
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
		LastError: v.LastError, Priority: v.Priority, OriginalID: v.OriginalID, Payload: m.withinDepth(v.Payload),
		OriginalTransactionID: v.OriginalTransactionID,
	}
	if v.Offset != nil {
		l.Offset = m.partition(v.Queue, v.Partition).stored.translate(*v.Offset)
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
