package erase

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/job/journal"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// redactor is the store.Redactor of some erasures whose removals have ended.
//
// Some of the removed data no longer says whose it was: the runs of a deleted partition or queue, the bodies of deleted
// dead letters and of ended timers, and the drained spool. Nothing needs those, so all of them go.
type redactor struct {
	svc     *Service
	job     engine.TaskKind
	queues  map[state.QueueKey]*matcher
	tenants map[queend.ID]bool

	// The bodies that timers had at one time, in order. See findTimers.
	bodies   []state.Address
	bodiesAt int64
}

// matcher has the erasures of one queue by their texts, each with the latest removedAt. A restored directory scrubs for
// all erasures that there have ever been, so they are not tried one by one.
type matcher [byPool + 1]map[string]int64

func (m *matcher) add(x *erasure) {
	text := x.text
	if x.kind == byPool {
		text = state.PoolName(text)
	}
	if m[x.kind] == nil {
		m[x.kind] = map[string]int64{}
	}
	m[x.kind][text] = max(m[x.kind][text], x.removedAt)
}

// erasedUntil returns the time up to which the data of a partition is erased, or 0. m may be nil.
func (m *matcher) erasedUntil(partition string) int64 {
	if m == nil {
		return 0
	}
	until := m[byName][partition]
	if pool, is := state.JobPool(partition); is {
		until = max(until, m[byPool][pool])
	}
	for n := 0; n <= len(partition) && m[byPrefix] != nil; n++ {
		until = max(until, m[byPrefix][partition[:n]])
	}
	return until
}

func (svc *Service) newRedactor(job engine.TaskKind, erasures []erasure) *redactor {
	r := &redactor{svc: svc, job: job, queues: map[state.QueueKey]*matcher{}, tenants: map[queend.ID]bool{}}
	for i := range erasures {
		x := &erasures[i]
		if r.queues[x.QueueKey] == nil {
			r.queues[x.QueueKey] = new(matcher)
		}
		r.queues[x.QueueKey].add(x)
		r.tenants[x.Tenant] = true
	}
	return r
}

// findTimers notes which bodies are in use, because no index leads from a body to its timer. A body that is not in use
// never will be.
func (r *redactor) findTimers() {
	var timers state.View[state.Timer]
	r.svc.engine.LockedFor(r.job, func() {
		timers, r.bodiesAt = r.svc.state.Timers.Frozen(), r.svc.state.LastTimestamp
	})
	for t := range timers.From(state.Key{}) {
		r.bodies = append(r.bodies, t.Body)
	}
	slices.SortFunc(r.bodies, state.Address.Compare)
}

func (r *redactor) Covers(id queend.QueueID, p *state.Partition) bool {
	switch q := r.svc.state.Queues[id]; {
	case q == nil || q.Name == state.TimersQueue || q.Name == state.SpoolQueue:
		return true
	case q.Name == state.TracesQueue:
		return r.tenants[q.Tenant]
	case q.OutcomeOwner() != 0:
		mayHoldJournals := p == nil || p.HoldsJournals() // with the results of children in any queue of the tenant
		if owner := r.svc.state.Queues[q.OutcomeOwner()]; owner != nil && mayHoldJournals {
			return r.tenants[owner.Tenant]
		}
		return r.Covers(q.OutcomeOwner(), nil)
	case p == nil || p == q.DeadLetterPartition:
		return r.queues[q.QueueKey] != nil
	default:
		return r.queues[q.QueueKey].erasedUntil(p.Name) != 0
	}
}

func (r *redactor) Editor(p *state.Partition) store.Edit {
	q, id := p.Queue, p.ID
	switch owner := r.svc.state.Queues[q.OutcomeOwner()]; {
	case q.Name == state.TimersQueue:
		return func(msgs []segment.Message) (bool, error) { return r.redactTimers(id, msgs), nil }
	case q.Name == state.TracesQueue:
		return func(msgs []segment.Message) (bool, error) { return r.redactTraces(q.Tenant, msgs) }
	case p == q.DeadLetterPartition:
		return r.redactDeadLetters
	case owner != nil:
		return func(msgs []segment.Message) (bool, error) { return r.redactOutcomes(owner.QueueKey, msgs) }
	}
	return nil
}

// blank leaves only the ids and the time of a message, and reports whether it had more.
func blank(m *segment.Message) (changed bool) {
	changed = len(m.Payload)+len(m.Headers) > 0
	m.Payload, m.Headers, m.Encrypted = nil, nil, false
	return changed
}

func (r *redactor) redactTimers(p queend.PartitionID, msgs []segment.Message) (changed bool) {
	for i := range msgs {
		at := state.Address{Partition: p, Offset: msgs[i].Offset}
		_, used := slices.BinarySearchFunc(r.bodies, at, state.Address.Compare)
		if !used && msgs[i].Time <= r.bodiesAt {
			changed = blank(&msgs[i]) || changed
		}
	}
	return changed
}

func (r *redactor) redactDeadLetters(msgs []segment.Message) (changed bool, _ error) {
	r.svc.engine.LockedFor(r.job, func() {
		for i := range msgs {
			if l := r.svc.state.DeadLetters[msgs[i].ID]; l == nil || l.StoredAt != msgs[i].Offset {
				changed = blank(&msgs[i]) || changed
			}
		}
	})
	return changed, nil
}

func (r *redactor) redactTraces(tenant queend.ID, msgs []segment.Message) (changed bool, err error) {
	for i := range msgs {
		m := &msgs[i]
		if inspect.IsErased(m) {
			continue
		}
		var t inspect.Trace
		if err := inspect.DecodeTrace(&t, m.Payload); err != nil {
			return false, fmt.Errorf("trace %v: %w", m.ID, err)
		}
		erased := r.queues[state.QueueKey{Tenant: tenant, Name: t.Queue}]
		if t.Partition != "" && m.Time <= erased.erasedUntil(t.Partition) {
			changed = blank(m) || changed
		}
	}
	return changed, nil
}

// redactOutcomes keeps how each job has ended. Without that entry, a failed job would read as completed.
func (r *redactor) redactOutcomes(queue state.QueueKey, msgs []segment.Message) (changed bool, err error) {
	entries := make([]outcome.Entry, len(msgs))
	for i := range msgs {
		entries[i], err = outcome.Decode(&msgs[i])
		if err != nil {
			return false, fmt.Errorf("outcome at offset %d: %w", msgs[i].Offset, err)
		}
	}
	names := make([]string, len(msgs))
	r.svc.engine.LockedFor(r.job, func() {
		for i := range entries {
			if p := r.svc.state.Partitions.Peek(entries[i].At.Partition); p != nil {
				names[i] = p.Name
			} else {
				names[i] = entries[i].Home
			}
		}
	})
	for i := range entries {
		x := &entries[i]
		hasData := len(x.Value)+len(x.Error) > 0 && x.Kind != outcome.Skipped // whose error is the broker's
		if hasData && msgs[i].Time <= r.queues[queue].erasedUntil(names[i]) {
			msgs[i].Payload, changed = x.Redacted(nil), true
		} else if x.Kind == outcome.Chunk {
			kept, err := r.redactChunk(queue.Tenant, x.Value)
			if err != nil {
				return false, fmt.Errorf("journal at offset %d: %w", msgs[i].Offset, err)
			}
			if kept != nil {
				msgs[i].Payload, changed = x.Redacted(kept), true
			}
		}
	}
	return changed, nil
}

// redactChunk returns the stored entries of a journal without the results of erased children, or nil if they have none.
// It also leaves those that no key decrypts, because a lost key of any queue would otherwise hold up all erasures.
func (r *redactor) redactChunk(tenant queend.ID, stored []byte) ([]byte, error) {
	keys := r.svc.engine.Keys
	plain, decrypted := keys.Decrypt(stored)
	if !decrypted && encryption.IsEnvelope(plain) {
		return nil, nil
	}
	entries, err := journal.Decode(plain, 0)
	if err != nil || !journal.Redact(entries, r.ofTenant(tenant)) {
		return nil, err
	}
	plain, _ = journal.Encode(entries) // they have shrunk, so all fit
	if !decrypted {
		return plain, nil
	}
	stored, err = keys.Encrypt(plain)
	if err != nil {
		return nil, err
	}
	return encryption.Mark(stored), nil
}

func (r *redactor) ofTenant(tenant queend.ID) journal.ErasedUntil {
	return func(queue, partition string) int64 {
		return r.queues[state.QueueKey{Tenant: tenant, Name: queue}].erasedUntil(partition)
	}
}

// unscrubbed is job.Service.Erased. An erasure whose removal goes on takes all that is there.
func (svc *Service) unscrubbed(task engine.TaskKind, tenant queend.ID) (journal.ErasedUntil, error) {
	all, err := svc.erasures(task, svc.Progress().Through, state.Never)
	for i := range all {
		all[i].removedAt = cmp.Or(all[i].removedAt, state.Never)
	}
	return svc.newRedactor(task, all).ofTenant(tenant), err
}
