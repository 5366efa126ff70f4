package admin

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/header"
	"queend/internal/state"
)

// QueueSetup is how a queue is set up.
type QueueSetup struct {
	Name    string
	Created int64 // in wall time
	Options state.Options
	// Annotations are texts that another API keeps with the queue. The map must not be changed.
	Annotations map[string]string
	// Blank is set if it was never configured, and has neither a partition nor a group that conflates.
	Blank bool
}

// QueueEdit is a change of a QueueSetup.
type QueueEdit struct {
	Settings    []state.Setting   // other options stay
	Annotations map[string]string // replace all; nil: they stay
	Unordered   bool              // makes the queue parallel (P10)
}

// maxAnnotationBytes bounds the names and values of a queue's annotations together.
const maxAnnotationBytes = 64 << 10

// Setup returns the setup of a queue, or a refusal with CodeNotFound.
func (svc *Service) Setup(tenant queend.ID, name string) (s QueueSetup, err error) {
	svc.engine.Locked(func() {
		var q *state.Queue
		if q, err = svc.findQueue(tenant, name); err == nil {
			s = svc.setupOf(q)
		}
	})
	return s, err
}

// Setups yields the setups of a tenant's queues in the scope of ctx, sorted by name.
func (svc *Service) Setups(ctx context.Context, tenant queend.ID) iter.Seq[QueueSetup] {
	return func(yield func(QueueSetup) bool) {
		for _, q := range svc.scanner.QueuesOf(ctx, tenant, nil) {
			if s, err := svc.Setup(tenant, q.Name); err == nil && !yield(s) {
				return
			}
		}
	}
}

func (svc *Service) setupOf(q *state.Queue) QueueSetup {
	return QueueSetup{
		Name: q.Name, Created: svc.state.Clock.Wall(q.Created), Options: q.Options, Annotations: q.Annotations,
		Blank: isBlank(q),
	}
}

func isBlank(q *state.Queue) bool {
	if !q.Implicit || len(q.Annotations) > 0 || q.ByName.Len() > 0 {
		return false
	}
	for _, g := range q.Groups {
		if g.Conflation {
			return false
		}
	}
	return true
}

// EditQueue changes the setup of a queue atomically, by what edit returns for the present one. edit runs under the
// state lock, and its error is returned as it is. It gets nil if the queue does not exist. A new or blank queue
// that is configured gets its default group, so that retention waits for that group.
func (svc *Service) EditQueue(ctx context.Context, tenant queend.ID, name string, edit func(*QueueSetup) (QueueEdit, error)) error {
	err := engine.CheckNames(name, "", state.QueueMode)
	if err != nil {
		return err
	}
	var lsn queend.LSN
	var switched *state.Queue
	svc.engine.Locked(func() {
		var present *QueueSetup
		if q := svc.state.Queue(tenant, name); q != nil {
			present = new(svc.setupOf(q))
		}
		var e QueueEdit
		if e, err = edit(present); err == nil {
			lsn, switched, err = svc.commitEdit(tenant, name, &e)
		}
	})
	if err != nil {
		return err
	}
	if switched != nil {
		return svc.convertCursors(ctx, switched)
	}
	return svc.engine.Await(ctx, lsn)
}

// commitEdit also returns the queue if it has become parallel.
func (svc *Service) commitEdit(tenant queend.ID, name string, e *QueueEdit) (queend.LSN, *state.Queue, error) {
	c := &Configure{Tenant: tenant, Queue: name, Merge: true, Settings: e.Settings, RequireKey: true}
	if e.Unordered && !strings.HasSuffix(name, header.FIFOSuffix) {
		c.Settings = append(slices.Clip(c.Settings), state.ParallelDelivery)
	}
	ev, before, err := svc.planConfigure(c)
	if err != nil {
		return 0, nil, err
	}
	if ev.isNew || len(c.Settings) > 0 {
		svc.addConfigured(ev, before)
	}
	adopts := !ev.isNew && len(c.Settings) > 0 && isBlank(svc.state.Queues[before.ID])
	lacksGroup := adopts && svc.state.Queues[before.ID].Groups[state.QueueMode] == nil
	if ev.isNew || lacksGroup {
		ev.rec.Add(svc.engine.NewGroup(ev.rec, ev.set.ID, state.QueueMode, state.Subscription{Mode: "all", Seed: state.BeforeAll}, false))
	}
	if err := svc.annotate(ev.rec, ev.set.ID, e.Annotations); err != nil {
		return 0, nil, err
	}
	lsn := svc.engine.Commit(ev.rec)
	return lsn, svc.switchedSince(before), nil
}

// annotate adds the event that replaces the annotations of a queue, unless they are nil or unchanged.
func (svc *Service) annotate(rec *state.Record, id queend.QueueID, annotations map[string]string) error {
	if q := svc.state.Queues[id]; annotations == nil || q != nil && maps.Equal(annotations, q.Annotations) {
		return nil
	}
	size := 0
	for name, value := range annotations {
		if size += len(name) + len(value) + 1; size > maxAnnotationBytes {
			return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("the annotations of a queue may have at most %d KiB", maxAnnotationBytes>>10))
		}
	}
	rec.Add(state.Annotate(id, annotations))
	return nil
}
