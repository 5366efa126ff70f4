package ephemeral

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/state"
)

// AckRequest ends leases of one group.
type AckRequest struct {
	Tenant queend.ID
	Queue  string
	Group  string // "": the group of consumers that name none
	Acks   []Ack
}

// Ack is the result of handling one message.
type Ack struct {
	ID     string
	Failed bool
}

// Outcome is what an ack has done (E9).
type Outcome string

// The values of Outcome.
const (
	Acked       Outcome = "acked"       // the group is past the message
	Redelivered Outcome = "redelivered" // the message has come back
	Stale       Outcome = "stale"       // the id is from before a restart or a change of leader
	Unknown     Outcome = "unknown"     // the group has no such lease
)

// Ack returns one outcome for each ack, in order.
func (svc *Service) Ack(ctx context.Context, req *AckRequest) ([]Outcome, error) {
	err := cmp.Or(checkName("queue", req.Queue), checkOptionalName("group", req.Group), checkCount("acks", len(req.Acks)))
	if err != nil {
		return nil, err
	}
	if err := svc.confirmLead(ctx); err != nil {
		return nil, err
	}
	seqs, outcomes := make([]uint64, len(req.Acks)), make([]Outcome, len(req.Acks))
	for i, ack := range req.Acks {
		seq, otherRun := svc.parseID(ack.ID)
		seqs[i], outcomes[i] = seq, Unknown
		if otherRun {
			outcomes[i] = Stale
		}
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if svc.off {
		return nil, errDisabled
	}
	svc.eachLease(queueKey(req.Tenant, req.Queue), req.Group, seqs, func(q *queue, i int, d delivery) {
		if req.Acks[i].Failed {
			outcomes[i] = svc.fail(q, d)
			return
		}
		q.complete(d)
		outcomes[i] = Acked
	})
	return outcomes, nil
}

// GiveBack undoes the leases of a pop whose response could not be sent. Their attempts do not count.
func (svc *Service) GiveBack(req *PopRequest, messages []Message) {
	seqs := make([]uint64, len(messages))
	for i := range messages {
		seqs[i] = messages[i].seq
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.eachLease(queueKey(req.Tenant, req.Queue), req.Group, seqs, func(q *queue, i int, d delivery) {
		if d.attempts == messages[i].Attempts { // otherwise another pop has it by now
			d.attempts--
			svc.bringBack(q, d)
		}
	})
}

// eachLease calls end for each of some messages on which a group has a running lease. It may release the lock
// before the first.
func (svc *Service) eachLease(key, group string, seqs []uint64, end func(q *queue, i int, d delivery)) {
	q, now := svc.upToDate(key)
	if q == nil {
		return
	}
	g := q.group(cmp.Or(group, state.QueueMode))
	for i, seq := range seqs {
		m, held := q.messages.Get(seq)
		if !held || g == nil {
			continue
		}
		if d, _ := q.delivery(g, m); d.until > now {
			end(q, i, d)
		}
	}
	svc.used(q, now)
}
