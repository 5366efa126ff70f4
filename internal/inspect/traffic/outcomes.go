package traffic

import (
	"queend"
	"queend/internal/state"
)

// Outcome is what has become of a job, or of one delivery of it.
type Outcome uint8

// The values of Outcome. Retried and Postponed end only a delivery.
const (
	Completed Outcome = iota
	Retried           // it has failed, and has retries left
	Postponed         // its worker has handed it back without a charge
	Failed            // it has become a dead letter, or was dropped in place of that
	Expired
	Cancelled
)

// OutcomeNames spell the outcomes for users.
var OutcomeNames = [...]string{"completed", "retried", "postponed", "failed", "expired", "cancelled"}

// Bounds are the upper bounds of the buckets of a Histogram, in microseconds.
var Bounds = [...]int64{
	5 * state.Millisecond, 25 * state.Millisecond, 100 * state.Millisecond, 250 * state.Millisecond,
	state.Second, 2500 * state.Millisecond, 10 * state.Second, 30 * state.Second,
	state.Minute, 5 * state.Minute, 15 * state.Minute, state.Hour, 6 * state.Hour, state.Day,
}

// Histogram counts spans of time.
type Histogram struct {
	Buckets [len(Bounds) + 1]uint64 // the last has no bound
	Seconds float64                 // their sum
}

// Observe counts n spans of the same length in microseconds.
func (h *Histogram) Observe(span, n int64) {
	i := 0
	for i < len(Bounds) && span > Bounds[i] {
		i++
	}
	h.Buckets[i] += uint64(n)
	h.Seconds += float64(max(span, 0)) * float64(n) * (1.0 / float64(state.Second))
}

func (h *Histogram) add(other *Histogram) {
	for i, n := range other.Buckets {
		h.Buckets[i] += n
	}
	h.Seconds += other.Seconds
}

// Work is what the groups of a queue have done since this broker began to lead.
type Work struct {
	Outcomes [len(OutcomeNames)]uint64
	Wait     Histogram // from storing a message to its first delivery
	Run      Histogram // from a delivery to its ack
}

// Add adds other to w.
func (w *Work) Add(other *Work) {
	for i, n := range other.Outcomes {
		w.Outcomes[i] += n
	}
	w.Wait.add(&other.Wait)
	w.Run.add(&other.Run)
}

// WorkOf returns the counts of a queue. The caller holds the lock.
func WorkOf(q *state.Queue) *Work {
	d := Of(q)
	if d.work == nil {
		d.work = new(Work)
	}
	return d.work
}

// CountOutcome counts n jobs of a queue. The caller holds the lock.
func CountOutcome(q *state.Queue, o Outcome, n int) {
	if n > 0 {
		WorkOf(q).Outcomes[o] += uint64(n)
	}
}

// QueueWork is the Work of one queue.
type QueueWork struct {
	Tenant queend.ID
	Queue  string
	Work
}

// AllWork returns the counts of the queues that have any, for all tenants.
func (r *Recorder) AllWork() (all []QueueWork) {
	r.engine.Locked(func() {
		for _, q := range r.state.Queues {
			if d, counted := q.Local.(*Queue); counted && d.work != nil {
				all = append(all, QueueWork{q.Tenant, q.Name, *d.work})
			}
		}
	})
	return all
}
