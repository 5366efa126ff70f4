package state

import (
	"iter"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"

	"queend"
)

// A timer is a scheduled job (J1), whose id is on the disk, in its body. The timer has a hash of that id, by which the
// timers are ordered once more. The hash only selects candidates, and the body decides.

// homeBits is the part of a JobHash that stands for the home. It comes last, so that the timers of an id are
// neighbours.
const homeBits = 24

// JobHash returns the Timer.JobHash for a job. It is never 0, and is part of the data format.
func JobHash(q QueueKey, id []byte, home string) uint64 {
	ofID := xxhash.Sum64(id) ^ xxhash.Sum64String(q.Name) ^ xxhash.Sum64(q.Tenant[:])
	return (ofID|1)<<homeBits | xxhash.Sum64String(home)>>(64-homeBits)
}

// hashedTimer has the hash beside the timer, so that comparing two seldom follows a pointer.
type hashedTimer struct {
	hash uint64
	item packed
}

func byJobHash(a, b hashedTimer) bool {
	if a.hash != b.hash {
		return a.hash < b.hash
	}
	return byKey(a.item, b.item)
}

// TimersOfJob yields the timers that may have a job, or with the home "" those that may have its id in any. The timers
// must not change meanwhile.
func (s *State) TimersOfJob(q QueueKey, id []byte, home string) iter.Seq[Timer] {
	first := JobHash(q, id, home)
	last := first
	if home == "" {
		first, last = first>>homeBits<<homeBits, first|(1<<homeBits-1)
	}
	return func(yield func(Timer) bool) {
		s.jobsOfTimers().Ascend(hashedTimer{first, leastKey}, func(x hashedTimer) bool {
			if x.hash > last {
				return false
			}
			t := unpackTimer(x.item)
			return t.Queue() != q || yield(t)
		})
	}
}

var leastKey = pack(Key{})

func (s *State) jobsOfTimers() *btree.BTreeG[hashedTimer] {
	return s.timerJobs.(*btree.BTreeG[hashedTimer])
}

// UnhashedTimers yields the timers without a JobHash in the order of their keys, beginning at one. The timers must not
// change meanwhile.
func (s *State) UnhashedTimers(from Key) iter.Seq[Timer] {
	return func(yield func(Timer) bool) {
		s.timerJobs.Ascend(hashedTimer{0, pack(from)}, func(x hashedTimer) bool {
			return x.hash == 0 && yield(unpackTimer(x.item))
		})
	}
}

// HasTimers reports whether a queue, which need not exist, has any.
func (s *State) HasTimers(q QueueKey) (has bool) {
	if s.Timers.Len() == 0 {
		return false
	}
	for t := range s.Timers.WithPrefix(Key{Tenant: q.Tenant, Space: q.Name}, "") {
		return t.Space == q.Name // a name with a zero byte may be the beginning of another key
	}
	return false
}

// ScheduledJob is a pending timer with its body.
type ScheduledJob struct {
	Timer
	Message TimerBody
}

// JobID returns the transaction id of the next message.
func (t *ScheduledJob) JobID() []byte {
	if t.Message.Cron == "" {
		return t.Message.TxnID
	}
	return queend.SlotTxn(t.Message.TxnID, t.Due)
}

// IsPushed reports whether the timer is a delayed item of a push (T20).
func (t *ScheduledJob) IsPushed() bool { return t.Name == t.Message.ID.String() }

// IsCancelledBy reports whether a TimerCancellation for the key of the timer is about its present body. An imported
// annotation has no id.
func (b *TimerBody) IsCancelledBy(annotation *JobAnnotation) bool {
	if annotation.ID.IsZero() {
		return annotation.TxnID == string(b.TxnID)
	}
	return annotation.ID == b.ID
}
