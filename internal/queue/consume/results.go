package consume

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// MaxResultBytes bounds the result of a job (J4).
const MaxResultBytes = 256 << 10

// checkResult refuses a result that cannot be stored. fenced means that the request names leases elsewhere.
func (it *AckItem) checkResult(fenced bool) error {
	var problem string
	switch {
	case len(it.Result) > MaxResultBytes:
		problem = fmt.Sprintf("has %d bytes, and may have at most %d", len(it.Result), MaxResultBytes)
	case it.Signal != Completed:
		problem = `needs the status "completed"`
	case it.Lease == "" && !fenced:
		problem = "needs a leaseId"
	default:
		return nil
	}
	return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("the result of %.200q %s", it.TxnID, problem))
}

func (it *AckItem) hasResult() bool { return len(it.Result) > 0 && it.Refused == "" }

// withResults returns the items that have a result to store.
func (svc *Service) withResults(items []AckItem) (found []*AckItem) {
	for i := range items {
		if items[i].hasResult() {
			found = append(found, &items[i])
		}
	}
	return found
}

// measureResults checks the results of some items, and returns what they count towards the write budget.
func measureResults(items []*AckItem, fenced bool) (size int64, err error) {
	for _, it := range items {
		err = cmp.Or(err, it.checkResult(fenced))
		size += int64(len(it.Result) + len(it.TxnID) + produce.MessageOverhead)
	}
	return size, err
}

// maxDrainingResultBytes bounds a result that a full disk accepts. The error of a failed job may take as much.
const maxDrainingResultBytes = 4 << 10

// admitResults is Engine.Admit for the results of an ack.
func (a *ackPlan) admitResults(ctx context.Context, items []*AckItem) (release func(), err error) {
	size, err := measureResults(items, false)
	if err != nil {
		return nil, err
	}
	admit := a.svc.engine.Admission.AdmitDraining
	if slices.ContainsFunc(items, func(it *AckItem) bool { return len(it.Result) > maxDrainingResultBytes }) {
		admit = a.svc.engine.Admission.Admit
	}
	release, err = admit(ctx, size)
	if err == nil {
		a.encryptResults(items)
	}
	return release, err
}

// storesAtOnce reports whether the results of an ack need neither a wait nor encryption.
func (svc *Service) storesAtOnce(items []*AckItem) bool {
	size, err := measureResults(items, false)
	return err == nil && !svc.engine.Keys.HasKey && svc.engine.Disk.Refusal() == nil && svc.engine.Admission.Fits(size)
}

// encryptResults is produce.Service.EncryptAhead for results.
func (a *ackPlan) encryptResults(items []*AckItem) {
	if !a.svc.engine.Keys.HasKey || len(items) == 0 {
		return
	}
	a.envelopes = map[*byte][]byte{}
	for some := range slices.Chunk(items, produce.PartItems) {
		var confidential []*AckItem
		a.svc.engine.Locked(func() {
			for _, it := range some {
				if p, _ := a.partition(it); p != nil && p.Queue.Options.EncryptionEnabled {
					confidential = append(confidential, it)
				}
			}
		})
		for _, it := range confidential {
			if envelope, err := a.svc.engine.Keys.Encrypt(it.Result); err == nil { // or the plan meets the error again
				a.envelopes[&it.Result[0]] = envelope
			}
		}
	}
}

// storedResult returns the result of an item as it is stored in a queue, or why it cannot be.
func (a *ackPlan) storedResult(q *state.Queue, it *AckItem) (stored []byte, refusal string) {
	encrypts := q.Options.EncryptionEnabled
	stored, encrypted, refusal := a.svc.producer.ProtectValue(encrypts, it.Result, a.envelopes[&it.Result[0]])
	if encrypted {
		if a.envelopes == nil {
			a.envelopes = map[*byte][]byte{}
		}
		a.envelopes[&it.Result[0]] = stored
	}
	return stored, refusal
}

// keepResult plans the outcome of a message that an item with a result has completed.
func (a *ackPlan) keepResult(target *ackTarget, at queend.Offset, it *AckItem) {
	entry := target.ended(outcome.Completed, at, it.TxnID)
	entry.Value, _ = a.storedResult(target.Partition.Queue, it) // entryOf has accepted it
	target.outcomes = append(target.outcomes, entry)
}

// keepDropped plans the outcome of a message that has failed for good without becoming a dead letter.
func (a *ackPlan) keepDropped(target *ackTarget, at queend.Offset, it *AckItem) {
	p, txn := target.Partition, it.TxnID
	if txn == nil { // the broker has made the item
		if at < p.Start {
			return
		}
		var ready bool
		txn, ready = a.lookup.TxnAt(p, at)
		a.ready = a.ready && ready
	}
	entry := target.ended(outcome.Dropped, at, txn)
	if it.Error != "" {
		entry.Error = a.svc.storedError(it.Error, &p.Queue.Options)
	}
	target.outcomes = append(target.outcomes, entry)
}

// standing returns what the group knew of a message before the request.
func (target *ackTarget) standing(at queend.Offset) state.JobState {
	cur := target.before
	isHead := cur != nil && at <= max(cur.Committed+1, cur.InflightOrZero().AttemptStart)
	return cur.Standing(at, isHead, &target.Partition.Queue.Options)
}

func (target *ackTarget) ended(kind outcome.Kind, at queend.Offset, txn []byte) outcome.Entry {
	return outcome.Ended(kind, target.Partition, at, txn, new(target.standing(at)))
}

// outcomeBytes estimates the size of a target's outcomes in a record, erring high.
func (target *ackTarget) outcomeBytes() (n int) {
	for _, entries := range [...][]outcome.Entry{target.outcomes, target.attempts} {
		for i := range entries {
			x := &entries[i]
			n += len(x.Value) + 2*(len(x.ID)+len(x.Home)) + len(x.Error) + len(x.Worker) + 2*produce.MessageOverhead
		}
	}
	return n
}
