package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/queue/where"
)

// tailer follows a queue with reads by offset, so it claims nothing and needs no
// consumer group.
type tailer struct {
	*Remote
	queue, partition string
	where            string
	filter           *where.Filter // of where, or nil
	n, count         int
	once             bool
	positions        map[string]*tailPosition // by partition
	names            []string                 // the partitions, in the order of discovery
	printed, skipped int                      // messages that have and have not matched
	gone             bool                     // the queue is known not to exist at the moment
}

// tailPosition is the read position in one partition.
type tailPosition struct {
	next int64     // the next offset to read
	seen time.Time // no message before next was stored later; zero until seek has set next
}

// tailWait is how long one request waits for new messages. It is also the longest
// delay before a new partition is discovered.
const tailWait = 2 * time.Second

const offsetDiverged = "OFFSET_DIVERGED"

// maxPositions is how many partitions one request may read.
const maxPositions = 1024

func TailCommand(c *command.Console) *cli.Command {
	t := &tailer{positions: map[string]*tailPosition{}, n: 10}
	t.Remote = New(c, "tail", "QUEUE", "follow the messages of a queue",
		`Prints the last messages of each partition of a queue, then new messages as they
arrive, until interrupted. Claims nothing and moves no cursor.`+filterHelp)
	t.StringFlag(&t.partition, "partition", "follow only this partition, or this pool of jobs")
	t.filterFlag(&t.where, "print only those of these messages that match this `FILTER`")
	t.IntFlag(&t.n, "n", "number of stored messages of each partition to start with")
	t.IntFlag(&t.count, "count", "exit after this many messages; 0 means never")
	t.BoolFlag(&t.once, "once", "exit when there are no more messages")
	return t.Action(1, 1, t.run)
}

func (t *tailer) run() int {
	err := cmp.Or(command.InRange("n", t.n, 0, math.MaxInt32), command.InRange("count", t.count, 0, math.MaxInt32))
	if err != nil {
		return t.UsageError(err)
	}
	// Reads by offset take no filter, so it is applied here, and the broker's limits do not concern it.
	if t.filter, err = where.Parse(t.where, anyFilter); err != nil {
		return t.UsageError(fmt.Errorf("-where: %w", err))
	}
	t.queue = t.Arg(0)
	if mistakes := where.Warnings(t.where, t.queue); len(mistakes) > 0 {
		return t.UsageError(fmt.Errorf("-where: %s", mistakes[0]))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = t.follow(ctx)
	if err != nil && ctx.Err() == nil {
		return t.QueueFailed(t.queue, err)
	}
	switch {
	case !t.once || t.printed > 0:
	case t.skipped > 0:
		t.Note("read %s, and none matches -where; queend search examines the whole queue", command.Count(t.skipped, "message"))
	case t.n == 0:
		t.explainEmpty("new messages", t.queue, t.partition)
	default:
		t.explainEmpty("messages", t.queue, t.partition)
	}
	return exit.OK
}

func (t *tailer) follow(ctx context.Context) error {
	for first := true; ; first = false {
		if err := t.discover(ctx, first); err != nil {
			return err
		}
		if first && !t.once {
			if text := t.missing(t.queue, t.partition); text != "" {
				t.Note("%s; waiting for it", text)
				t.gone = true
			}
			t.NotePauses()
		}
		n, err := t.round(ctx)
		if err != nil {
			return err
		}
		if n < 0 || t.once && n == 0 || t.OutputErr() != nil {
			return nil
		}
	}
}

// discover finds new partitions. Those found after the first call are read from their
// first message.
func (t *tailer) discover(ctx context.Context, first bool) error {
	names := []string{t.partition}
	isPool, err := t.namesPool(t.queue, t.partition)
	if err != nil {
		return err
	}
	if t.partition == "" || isPool {
		bounded, cancel := context.WithTimeout(ctx, t.timeout)
		q, err := t.Queue(bounded, t.queue)
		cancel()
		if HasStatus(err, http.StatusNotFound) && !first {
			t.noteGone()
		} else if err != nil {
			return err
		}
		names = SelectPartitions(&q, t.partition)
	}
	var fresh []string
	for _, name := range names {
		if t.positions[name] == nil {
			t.positions[name] = &tailPosition{}
			fresh = append(fresh, name)
		}
	}
	t.names = append(t.names, fresh...)
	for chunk := range slices.Chunk(fresh, maxPositions) {
		if err := t.seek(ctx, chunk, first); err != nil {
			return err
		}
	}
	return nil
}

// seek sets the positions of new partitions to their start or, with lastOnly, to their
// last n messages. In that case it also reads the time of the preceding message, with which
// the broker notices that the offsets were given out again.
func (t *tailer) seek(ctx context.Context, names []string, lastOnly bool) error {
	found, err := t.read(ctx, names, 1, 0)
	if err != nil {
		return err
	}
	var inside []string
	for i, f := range found {
		at := t.positions[names[i]]
		at.next = f.LogStartOffset
		if before := f.HighWatermark - int64(t.n) - 1; lastOnly && before >= at.next {
			at.next, inside = before, append(inside, names[i])
		}
	}
	// A response is limited in bytes, so some partitions may need another request.
	for len(inside) > 0 {
		if found, err = t.read(ctx, inside, 1, 0); err != nil {
			return err
		}
		var left []string
		for i, f := range found {
			at := t.positions[inside[i]]
			if len(f.Records) > 0 {
				at.advance(&f.Records[0])
			} else if f.Error == "" && f.HighWatermark > at.next {
				left = append(left, inside[i])
			}
		}
		if len(left) == len(inside) {
			return errors.New("the broker sends no messages although it has some")
		}
		inside = left
	}
	for _, name := range names {
		if at := t.positions[name]; at.seen.IsZero() {
			at.seen = time.Unix(1, 0) // nothing lies before it, so any message that appears there is new
		}
	}
	return nil
}

// advance moves past a message.
func (p *tailPosition) advance(rec *client.Record) {
	p.next = rec.Offset + 1
	if stored, err := time.Parse(time.RFC3339Nano, rec.Time); err == nil {
		p.seen = stored
	}
}

// read fetches from the partitions at their positions and returns one result for each.
func (t *tailer) read(ctx context.Context, names []string, maxBytes int64, wait time.Duration) ([]client.Fetched, error) {
	from := make([]client.Position, len(names))
	for i, name := range names {
		at := t.positions[name]
		from[i] = client.Position{Queue: t.queue, Partition: name, Offset: at.next, MaxBytes: maxBytes}
		if !at.seen.IsZero() {
			from[i].PreviousTime = at.seen.UTC().Format(time.RFC3339Nano)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeout+wait)
	defer cancel()
	found, err := t.Fetch(ctx, from, wait)
	if err == nil && len(found) != len(from) {
		err = fmt.Errorf("%d answers about %d partitions", len(found), len(from))
	}
	return found, err
}

// rewind moves the positions whose offsets were given out again to the first message that is newer than the last one
// seen.
func (t *tailer) rewind(ctx context.Context, diverged []string) error {
	if len(diverged) == 0 {
		return nil
	}
	moments := make([]client.Moment, len(diverged))
	for i, name := range diverged {
		after := t.positions[name].seen.Add(time.Microsecond)
		moments[i] = client.Moment{Queue: t.queue, Partition: name, Time: after.UTC().Format(time.RFC3339Nano)}
	}
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	found, err := t.FindOffsets(ctx, moments)
	if err != nil {
		return err
	}
	for i, f := range found {
		if at := t.positions[diverged[i]]; f.Offset != nil && *f.Offset < at.next {
			t.Note("partition %q was made anew or restored; going on at offset %d, its first new message",
				diverged[i], *f.Offset)
			at.next = *f.Offset
		}
	}
	return nil
}

// round reads once from every partition and prints the messages. It returns the number
// of messages read plus positions moved, or -1 once -count is reached.
func (t *tailer) round(ctx context.Context) (n int, err error) {
	wait := tailWait
	if t.once || len(t.names) > maxPositions {
		wait = 0
	}
	waited := false
	for names := range slices.Chunk(t.names, maxPositions) {
		found, err := t.read(ctx, names, 0, wait)
		if err != nil {
			return n, err
		}
		var diverged []string
		for i := range found {
			if found[i].Error == offsetDiverged {
				diverged = append(diverged, names[i])
				continue
			}
			moved, enough := t.printFetched(t.positions[names[i]], &found[i])
			n += moved
			if enough {
				return -1, nil
			}
		}
		if err := t.rewind(ctx, diverged); err != nil {
			return n, err
		}
		n += len(diverged)
		waited = wait > 0 && found[0].Error != unknownQueue // the broker does not wait for a queue to appear
	}
	if n == 0 && !waited {
		return 0, t.pause(ctx)
	}
	return n, nil
}

// noteGone reports once that the queue no longer exists.
func (t *tailer) noteGone() {
	if !t.gone && !t.once {
		t.Note("queue %q was deleted; waiting for it", t.queue)
	}
	t.gone = true
}

// pause sleeps after a round in which the broker could not long-poll.
func (t *tailer) pause(ctx context.Context) error {
	if t.once {
		return nil
	}
	select {
	case <-time.After(tailWait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// selects reports whether a message matches -where.
func (t *tailer) selects(f *client.Fetched, rec *client.Record) bool {
	return t.filter == nil || t.filter.Matches(&where.Message{
		Queue: f.Queue, Partition: f.Partition, TxnID: []byte(rec.TransactionID), Headers: rec.Headers, Payload: rec.Payload,
	})
}

// printFetched prints the messages read from a partition and advances its position.
func (t *tailer) printFetched(at *tailPosition, f *client.Fetched) (n int, enough bool) {
	switch f.Error {
	case "":
		t.gone = false
	case unknownQueue:
		t.noteGone()
		return 0, false
	default: // retention has passed the position, or the partition begins elsewhere (R94) or has lost its end
		if f.LogStartOffset > at.next {
			t.Note("partition %q: offsets %d to %d were removed before they were read, or never used",
				f.Partition, at.next, f.LogStartOffset-1)
		}
		if f.HighWatermark < at.next {
			t.Note("partition %q was made anew or restored; going on at offset %d, its end",
				f.Partition, f.HighWatermark)
		}
		if next := min(max(at.next, f.LogStartOffset), f.HighWatermark); next != at.next {
			n, at.next = 1, next
		}
		return n, false
	}
	for i := range f.Records {
		rec := &f.Records[i]
		at.advance(rec)
		n++
		if !t.selects(f, rec) {
			t.skipped++
			continue
		}
		t.printed++
		if t.JSON {
			t.PrintJSON(struct {
				Queue     string `json:"queue"`
				Partition string `json:"partition"`
				*client.Record
			}{f.Queue, f.Partition, rec})
		} else {
			t.Printf("%s\n", command.Escape(fmt.Sprintf("%s %s/%d %s %s",
				rec.Time, f.Partition, rec.Offset, rec.TransactionID, command.Compact(rec.Payload))))
		}
		if t.count > 0 {
			if t.count--; t.count == 0 {
				return n, true
			}
		}
	}
	return n, false
}
