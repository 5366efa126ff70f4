package inspect

import (
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// historyStep is how many messages are read at a time.
const historyStep = 1024

// historyBytes keeps such a step within what every reading request is charged for.
const historyBytes = 1 << 20

// SaveHistory writes the counts of completed minutes as one message. It includes the current
// minute if end is set or the flush interval is under a minute. It does nothing while the disk is
// full.
func (svc *Telemetry) SaveHistory(end bool) {
	if svc.engine.Disk.IsFull() {
		return
	}
	var points []traffic.QueuePoint
	svc.engine.LockedFor(engine.TaskHistory, func() {
		until := svc.engine.Now() + 1
		if !end && svc.engine.Config.HistoryFlushMS*state.Millisecond >= state.Minute {
			until -= until % state.Minute
		}
		points = svc.traffic.TakeUnsaved(until)
	})
	if len(points) == 0 {
		return
	}
	m := &segment.Message{Payload: traffic.EncodeHistory(points)}
	svc.engine.LockedFor(engine.TaskHistory, func() {
		svc.ensureInternalQueue(state.DefaultTenant, state.HistoryQueue, svc.historySeconds())
		svc.producer.PushInternal(state.DefaultTenant, state.HistoryQueue, state.HistoryPartition, m)
	})
}

func (svc *Telemetry) historySeconds() int64 {
	return svc.engine.Config.HistoryDays * int64(state.Day/state.Second)
}

// InitHistory loads the recent history into memory as the last step of startup. An unreadable
// history does not prevent the start.
func (svc *Telemetry) InitHistory() {
	var now int64
	svc.engine.Locked(func() {
		now = svc.engine.Now()
		if svc.state.Queue(state.DefaultTenant, state.HistoryQueue) != nil && svc.engine.Config.HistoryDays > 0 {
			svc.ensureInternalQueue(state.DefaultTenant, state.HistoryQueue, svc.historySeconds())
		}
	})
	from := now - now%state.Minute - traffic.MinutesKept*state.Minute
	err := svc.readHistory(engine.Request, from, func(points []traffic.QueuePoint) {
		svc.engine.Locked(func() {
			for i := range points {
				p := &points[i]
				if q := svc.state.Queues[p.Queue]; q != nil && p.At >= from {
					traffic.BucketAt(&traffic.Of(q).Minutes, p.At, traffic.MinutesKept).Merge(&p.TrafficPoint)
				}
			}
		})
	})
	if err != nil {
		svc.engine.Tasks.Report(engine.TaskHistory, err)
		from = now
	}
	svc.traffic.CompleteFrom = from
}

// readHistory passes take the points written at or after from, in order. The caller must not hold
// the lock.
func (svc *Telemetry) readHistory(job engine.TaskKind, from int64, take func(points []traffic.QueuePoint)) error {
	next, err := svc.historySince(job, from)
	for err == nil {
		var v *store.View
		svc.engine.LockedFor(job, func() {
			if p := svc.historyPartition(); p != nil && next < p.End {
				v = svc.store.View(p, next, historyStep)
			}
		})
		if v == nil {
			return nil
		}
		var msgs []segment.Message
		msgs, err = v.Read(historyBytes)
		v.Release()
		if err != nil || len(msgs) == 0 {
			break
		}
		next = msgs[len(msgs)-1].Offset + 1
		for i := range msgs {
			if msgs[i].Gone {
				continue
			}
			points, derr := traffic.DecodeHistory(msgs[i].Payload)
			if derr != nil {
				return fmt.Errorf("history at offset %d: %w", msgs[i].Offset, derr)
			}
			take(points)
		}
	}
	return err
}

// historySince is the offset of the first message written at or after a time.
func (svc *Telemetry) historySince(job engine.TaskKind, from int64) (off queend.Offset, err error) {
	err = svc.store.NewLocalLookup().For(job).Plan(func(lookup *store.IDLookup) (ready bool) {
		if p := svc.historyPartition(); p != nil {
			off, ready = lookup.FirstAt(p, from)
			return ready
		}
		return true
	})
	return off, err
}

// historyPartition returns nil before the first save.
func (svc *Telemetry) historyPartition() *state.Partition {
	return svc.state.PartitionNamed(state.DefaultTenant, state.HistoryQueue, state.HistoryPartition)
}

// MaintainHistory saves the traffic history, and checks whether a history that
// could not be read is readable again.
func (svc *Telemetry) MaintainHistory() {
	svc.SaveHistory(false)
	if svc.engine.Tasks.Failing(engine.TaskHistory) {
		from := svc.engine.Config.Now() + svc.engine.Clock.Lead() - traffic.MinutesKept*state.Minute
		svc.engine.Tasks.Report(engine.TaskHistory,
			svc.readHistory(engine.TaskHistory, from, func([]traffic.QueuePoint) {}))
	}
}
