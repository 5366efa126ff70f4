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
func (p *popPlan) notePoll() {
	now := p.wait.startedAt // most pops need no further reading of the clock
	if p.wait.slept {
		now = p.svc.engine.Now()
	}
	if p.label != nil {
		p.worker = p.svc.delivery.NoteDiscovery(p.label, &p.req.Caller, now)
	} else {
		p.worker = p.svc.delivery.NotePoll(p.group, &p.req.Caller, p.req.Pinned, now)
	}
	if p.wait.waiter != nil {
		p.wait.waiter.Worker = p.worker
	}
}
