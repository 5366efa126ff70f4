package consume

import (
	"fmt"

	"queend/internal/engine"
)

// MaxWorkerBytes bounds the name of a worker, which is logged with every lease that it takes.
const MaxWorkerBytes = 128

func checkWorker(name string) error {
	if len(name) > MaxWorkerBytes {
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("worker is longer than %d bytes", MaxWorkerBytes))
	}
	return nil
}

// notePoll records who asks the pop's group or label for messages.
func (w *popWait) notePoll() {
	now := w.startedAt // most pops need no further reading of the clock
	if w.slept {
		now = w.svc.engine.Now()
	}
	if w.pop.label != nil {
		w.worker = w.svc.delivery.NoteDiscovery(w.pop.label, &w.req.Caller, now)
	} else {
		w.worker = w.svc.delivery.NotePoll(w.pop.group, &w.req.Caller, w.req.Pinned, now)
	}
	if w.waiter != nil {
		w.waiter.Worker = w.worker
	}
}
