package job

import (
	"bytes"
	"cmp"
	"context"
	"math"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/job/journal"
	"queend/internal/queue/header"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/segment"
)

// ExportedRun is a job with a journal that is unfinished or a dead letter. Its times are wall times, and its texts are
// not encrypted.
type ExportedRun struct {
	Ref
	RunID   queend.ID
	Group   string
	Entries []journal.Entry
	Awaited []ChildLink

	Written, Generation, Events, Children, ChildrenEnded int64
	Confidential                                         bool

	DeadLetter queend.ID
	// Timer stands for an unfinished job whose message the export does not have. Message says where that is.
	Timer   *ExportedTimer
	Message Place
}

// ExportedTimer is an ExportedRun as a suspended job.
type ExportedTimer struct {
	Key                   string // in the source, if it is a timer there
	Due                   int64
	WakeEvents, WakeEnded int64

	Payload, Headers []byte
	OriginalID       queend.ID
	Priority         uint8
	TTLSeconds       uint32
}

// ChildLink is a child that has not been reported to its parent.
type ChildLink struct {
	Number, Depth int64
	Queue, Home   string
	ID            queend.ID
}

// runsPerPage is how many runs a page of an export examines.
const runsPerPage = 1024

// ExportRuns returns a page of the runs of a queue, and where the next begins, or "" at the end.
func (svc *Service) ExportRuns(
	ctx context.Context, scope Scope, after string,
) (all []ExportedRun, next string, _ error) {
	var from []byte
	if after != "" {
		id, err := queend.ParseID(after)
		if err != nil {
			return nil, "", badRequest("after is not the next of a page")
		}
		from = id[:]
	}
	var keys []state.RunKey
	svc.engine.Locked(func() {
		for run := range svc.state.Runs.WithPrefix(state.Key{Tenant: scope.Tenant, Space: scope.Queue}, string(from)) {
			keys = append(keys, run.RunKey)
			if len(keys) == runsPerPage {
				return
			}
		}
	})
	r := svc.newReader(ctx, scope)
	defer r.release()
	size := int64(0)
	for i := 0; i < len(keys) && size < maxValueBytes; i++ {
		x, err := r.exportRun(true, func() (state.Run, bool) { return r.State.Run(keys[i]) })
		if err != nil {
			return nil, "", err
		}
		if x != nil {
			all, size = append(all, *x), size+x.Size()
		}
		next = keys[i].ID.String()
	}
	return all, next, svc.confirm(ctx)
}

// ExportRunAt returns the run of an unfinished message, if it has a journal.
func (svc *Service) ExportRunAt(
	ctx context.Context, scope Scope, partition string, off queend.Offset,
) (all []ExportedRun, _ error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	x, err := r.exportRun(false, func() (run state.Run, found bool) {
		if p := r.State.PartitionNamed(scope.Tenant, scope.Queue, partition); p != nil {
			return r.State.RunAt(p.Queue, state.Address{Partition: p.ID, Offset: off})
		}
		return run, false
	})
	if x != nil && x.DeadLetter.IsZero() {
		all = append(all, *x)
	}
	return all, cmp.Or(err, svc.confirm(ctx))
}

// exportRun returns nil for a run that an export does not need.
func (r *reader) exportRun(asTimer bool, find func() (state.Run, bool)) (x *ExportedRun, err error) {
	var run state.Run
	var body segment.Message
	err = r.plan(func() error {
		var found bool
		x = nil
		run, found = find()
		if !found {
			return nil
		}
		v := r.statusOfRun(&run)
		isOver := v.State.Final() && !v.mayResume()
		needsNothing := !run.HasJournal() && v.State != Suspended
		if !r.Ready || isOver || needsNothing {
			return nil
		}
		x = r.describeRun(&run, &v)
		if asTimer && !v.State.Final() {
			x.Timer, body, err = r.timerFor(&run, &v)
		}
		return err
	})
	if err != nil || x == nil {
		return nil, err
	}
	if x.Timer != nil {
		err = r.revealBody(x.Timer, &body)
	}
	r.release()
	if err == nil && run.Journal.Length > 0 {
		x.Entries, _, err = r.readJournal(&run, run.Journal.Last, 0, math.MaxInt64)
	}
	r.presentEntries(x.Entries, &run, r.Now)
	return x, cmp.Or(err, r.charge(2*x.Size()))
}

func (r *reader) describeRun(run *state.Run, v *status) *ExportedRun {
	x := &ExportedRun{
		Ref: Ref{v.Partition, bytes.Clone(v.ID)}, RunID: run.ID, Written: run.Written, Generation: run.Generation,
		Events: run.Events, Children: run.Children, ChildrenEnded: run.ChildrenEnded, Confidential: run.Confidential,
		DeadLetter: v.DeadLetter, Message: Place{Ref: Ref{Partition: v.Current.Partition}, Offset: v.Offset},
	}
	if owner := r.State.OwnerOf(run); owner != nil {
		x.Group = owner.Name
	}
	for number, key := range r.State.ChildrenOf(run.RunKey, 0) {
		if child, _ := r.State.Run(key); !child.Reported {
			x.Awaited = append(x.Awaited, ChildLink{number, child.Parent.Depth, key.Queue, child.Home, key.ID})
		}
	}
	return x
}

// timerFor returns the timer of an unfinished job, or one that would push its message again at once.
func (r *reader) timerFor(run *state.Run, v *status) (*ExportedTimer, segment.Message, error) {
	if !run.Scheduled {
		m, found := r.message(r.State.Partitions.Peek(run.At.Partition), run.At.Offset)
		if !found { // it is running, and ends with its lease
			return nil, m, nil
		}
		return &ExportedTimer{Due: r.State.Clock.Wall(r.Now)}, bodyOf(&m, run.Home).Message, nil
	}
	t, _ := r.State.Timers.Get(run.TimerKey())
	job, found := r.LoadTimer(t)
	if !found && r.Ready {
		return nil, segment.Message{}, conflict("the timer %q of the job %.200q cannot be read", t.Name, v.ID)
	}
	job.Message.Payload = timer.PayloadOf(&job.Message)
	return &ExportedTimer{
		Key: t.Name, Due: r.State.Clock.DeliverAt(&t), WakeEvents: run.WakeEvents, WakeEnded: run.WakeEnded,
	}, job.Message.Message, nil
}

// revealBody completes an exported timer. The caller does not hold the lock.
func (r *reader) revealBody(t *ExportedTimer, m *segment.Message) error {
	payload, decrypted := r.svc.engine.Keys.Decrypt(m.Payload)
	if !decrypted && encryption.EncryptedByBroker(m) {
		return r.svc.engine.KeyRefusal("the payload of a suspended job")
	}
	own, origin := header.SplitOrigin(m.Headers)
	t.Payload, t.Headers, t.OriginalID = bytes.Clone(payload), bytes.Clone(own), cmp.Or(origin.ID, m.ID)
	t.Priority, t.TTLSeconds = m.Priority, m.TTLSeconds
	return nil
}

// Size estimates the bytes of the run.
func (x *ExportedRun) Size() int64 {
	const linkBytes = 128
	size := sizeOf(x.Entries) + int64(len(x.ID)+linkBytes*(1+len(x.Awaited)))
	if x.Timer != nil {
		size += int64(len(x.Timer.Payload) + len(x.Timer.Headers))
	}
	return size
}
