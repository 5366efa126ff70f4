package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/internal/store"
)

// The code in mistake*.go finds in a continuous backup what a purge or a deletion has removed from a queue (OS38).
//
// A restore of the moment before the change has the messages and timers, but does not tell which of them were removed.
// Nor is it the last word on what the groups have completed: a purge takes many records, between which workers go on,
// and a lease can outlast it. [TraceMistake] therefore reads the records that follow the moment. It applies none, so
// its memory does not grow with the traffic of other queues.

// Mistake names a change and the restore of the moment before it.
type Mistake struct {
	Timelines []timeline.Timeline // the first one that has the audit entry is used
	Dir       string              // the restored directory, which is only read
	LSN       queend.LSN          // the last record that was restored

	Tenant queend.ID
	Queue  string
	// The number and the request id of the change's audit entry, whose record follows the last one of the change.
	Entry     int64
	RequestID string
	Resumes   bool // a restore of the change has been interrupted, so the whole log matters

	// Await is called at the end of the log while a lease has purged messages, which its worker may yet complete. It
	// gets the end of the last such lease, and after a pause returns the time that the backup has reached. With nil,
	// Trace does not wait.
	Await func(leaseEnd time.Time) (reached time.Time, err error)
}

// Loss is what has left a queue during a change.
type Loss struct {
	Partitions map[string]*LostPartition // those that the records have touched, by name
	Timers     map[string]bool           // the keys of the timers that were cancelled
	Removed    map[Lineage]int           // with Resumes, the copies that were stored after the change and removed again
}

// LostPartition is what has happened to a partition of the restored queue.
type LostPartition struct {
	Start     queend.Offset                // the messages before it were removed
	Purged    bool                         // Start has risen
	Completed map[string][]state.DoneRange // by group, in order; it may repeat what the restore knows
}

var errNotShipped = errors.New("the backup does not have all of that change; see queend bucket status")

// TraceMistake reads the log from the restored moment up to the audit entry, and on until the leases of purged messages
// have ended.
func TraceMistake(ctx context.Context, req Mistake) (Loss, error) {
	restored, err := loadState(req.Dir)
	if err != nil {
		return Loss{}, err
	}
	var failure error
	for _, candidate := range req.Timelines {
		t := newTracer(&req, restored)
		err := t.follow(ctx, candidate)
		if t.audited {
			return t.loss, err
		}
		failure = cmp.Or(failure, err)
	}
	return Loss{}, cmp.Or(failure, errNotShipped)
}

func (t *tracer) follow(ctx context.Context, from timeline.Timeline) error {
	log, err := newTail(ctx, from, t.LSN)
	var reached time.Time
	for err == nil {
		err = log.read(ctx, t.record)
		end := t.openLeaseEnd()
		if err != nil || t.Await == nil || !t.audited || !end.After(reached) {
			break
		}
		reached, err = t.Await(end)
	}
	return err
}

// loadState reads the checkpoint of a restored directory, whose log is empty.
func loadState(dir string) (*state.State, error) {
	r := &store.Recovery{State: state.New(), Dir: &datadir.Dir{Path: dir}, Logger: slog.New(slog.DiscardHandler)}
	found, err := datadir.FindChains(r.Dir.Checkpoints())
	if err != nil {
		return nil, err
	}
	_, _, err = r.LoadChain(found)
	return r.State, err
}

// tail reads the log of a timeline, which may grow.
type tail struct {
	timeline    timeline.Timeline
	key         queend.LSN // of the object to read next
	first, next queend.LSN // records
}

func newTail(ctx context.Context, t timeline.Timeline, first queend.LSN) (*tail, error) {
	l, listed := &tail{timeline: t, key: timeline.FirstKey, first: first, next: first}, false
	return l, t.Logs(ctx, l.key, func(e timeline.LogEntry) bool {
		if e.Key <= first || !listed {
			l.key, listed = e.Key, true
		}
		return e.Key < first
	})
}

// read passes the next records to visit, until that returns false or the log ends or has a gap.
func (l *tail) read(ctx context.Context, visit func(queend.LSN, []byte) (bool, error)) error {
	for {
		object, err := l.timeline.ReadLog(ctx, l.key)
		if errors.Is(err, timeline.ErrMissing) {
			return nil
		} else if err != nil {
			return err
		}
		if object.First > max(l.next, l.first+1) { // the restore has the first record, which a base may have brought
			return nil
		}
		records, err := object.Records()
		if err != nil {
			return err
		}
		for lsn := max(l.next, object.First); lsn <= object.Last; lsn++ {
			more, err := visit(lsn, records[lsn-object.First])
			if err != nil {
				return fmt.Errorf("record %d: %w", lsn, err)
			}
			if !more {
				return nil
			}
		}
		l.key = object.Last + 1
		l.next = max(l.next, l.key)
	}
}
