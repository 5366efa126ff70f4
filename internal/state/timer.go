package state

import (
	"queend"
	"queend/internal/disk/codec"
)

// Timer is what memory keeps of a pending timer. Its Space is the queue that it fires into. All the
// rest, such as the payload, is its body: a message in TimersQueue.
type Timer struct {
	Key
	Due int64 `dump:"due"`
	// Named says that a user has named the instant, as deliverAt or as a cron slot. Due and RetryAt are
	// then in wall time, and otherwise in steady time.
	Named bool `dump:"named,omitzero"`

	Created int64   `dump:"created"`
	Body    Address `dump:"body"`
	// BodyBytes bounds the size of the body, so that a reader can bound its memory in advance.
	BodyBytes int64 `dump:"bodyBytes"`
	// JobHash finds the timer by the id of its job. It is 0 in a timer from before format 7.
	JobHash uint64 `dump:"jobHash,omitzero"`
	// Wakes says that the timer is a suspended job (WF5). It needs a JobHash.
	Wakes bool `dump:"wakes,omitzero"`
	// After a refused firing (T15), or while it follows another job (J11):
	RetryAt   int64  `dump:"retryAt,omitzero"`
	Attempts  int64  `dump:"attempts,omitzero"`
	LastError string `dump:"lastError,omitzero"`
}

// LooksNamed reports whether a due time is a whole millisecond. Format 4 does not store Timer.Named
// and infers it from this: users name whole milliseconds, while a delay seldom ends on one.
func LooksNamed(due int64) bool { return due%Millisecond == 0 }

// marked reports whether only format 5 can hold the timer.
func (t *Timer) marked() bool { return t.Named != LooksNamed(t.Due) }

// nextAttempt is in the same kind of time as Due.
func (t *Timer) nextAttempt() int64 { return max(t.Due, t.RetryAt) }

// FiresAt returns the steady time of the next attempt to fire the timer, for an offset of the Clock.
func (t *Timer) FiresAt(offset int64) int64 {
	if t.Named {
		return t.nextAttempt() - offset
	}
	return t.nextAttempt()
}

// DeliverAt returns Due in wall time.
func (c *Clock) DeliverAt(t *Timer) int64 {
	if t.Named {
		return t.Due
	}
	return c.Wall(t.Due)
}

// pack puts the time of firing first, where byFiring finds it without decoding.
func (t *Timer) pack() packed {
	e := codec.Encoder{Buf: appendNumbers(make([]byte, 0, 64), t.nextAttempt())}
	t.encodeFields(&e)
	t.encodeAdded(&e)
	return pack(t.Key, string(e.Buf))
}

func unpackTimer(p packed) Timer {
	t, d := Timer{Key: p.key()}, codec.Decoder{Buf: []byte(p.fields()[8:])}
	t.decodeFields(&d)
	t.decodeAdded(&d)
	return t
}

// encodeAdded writes the fields that the first kinds of TimerSet lack.
func (t *Timer) encodeAdded(e *codec.Encoder) {
	e.Byte(flagIf(t.Named, timerNamed) | flagIf(t.Wakes, timerWakes))
	e.Fixed64(t.JobHash)
}

const (
	timerNamed byte = 1 << iota
	timerWakes
)

func (t *Timer) decodeAdded(d *codec.Decoder) {
	flags := d.Byte()
	t.Named, t.Wakes, t.JobHash = flags&timerNamed != 0, flags&timerWakes != 0, d.Fixed64()
}

func (t *Timer) encodeFields(e *codec.Encoder) {
	e.Int(t.Due)
	e.Int(t.Due - t.Created) // the difference takes fewer bytes than Created
	e.Uint(uint64(t.Body.Partition))
	e.Offset(t.Body.Offset)
	e.Int(t.BodyBytes)
	e.Int(t.RetryAt)
	e.Int(t.Attempts)
	e.Text(t.LastError)
}

func (t *Timer) decodeFields(d *codec.Decoder) {
	t.Due = d.Int()
	t.Created = t.Due - d.Int()
	t.Body = Address{queend.PartitionID(d.Uint()), d.Offset()}
	t.BodyBytes = d.Int()
	t.RetryAt, t.Attempts, t.LastError = d.Int(), d.Int(), d.Text()
}

// TimerSet creates or replaces a timer. This record or an earlier one has pushed its body.
type TimerSet struct{ Timer }

func (v *TimerSet) encode(e *codec.Encoder) {
	switch {
	case v.JobHash != 0:
		e.Byte(kindHashedTimerSet)
	case v.marked():
		e.Byte(kindMarkedTimerSet)
	default:
		e.Byte(kindTimerSet)
	}
	v.Key.encode(e)
	v.encodeFields(e)
	if v.JobHash != 0 {
		v.encodeAdded(e)
	}
}

// decode expects Named to say whether the event is of the marked kind, and JobHash whether it is of the hashed one.
func (v *TimerSet) decode(d *codec.Decoder) {
	v.Key = decodeKey(d)
	v.decodeFields(d)
	v.Named = v.Named != LooksNamed(v.Due)
	if v.JobHash != 0 {
		v.decodeAdded(d)
	}
}

func (v *TimerSet) apply(s *State, _ int64) {
	item := v.pack()
	s.forgetTimer(s.Timers.set(s, item))
	s.orderOf(&v.Timer).add(item)
	s.timerJobs.Set(hashedTimer{v.JobHash, item})
	s.TimerBodies[v.Body.Partition] += v.BodyBytes
	s.countSuspended(&v.Timer, 1)
	s.Observer.TimerAdded(&v.Timer)
}

// TimerGone removes a timer that has fired or was cancelled.
type TimerGone struct{ Key }

func (v *TimerGone) encode(e *codec.Encoder) { e.Byte(kindTimerGone); v.Key.encode(e) }
func (v *TimerGone) decode(d *codec.Decoder) { v.Key = decodeKey(d) }
func (v *TimerGone) apply(s *State, _ int64) {
	s.forgetTimer(s.Timers.remove(s, v.Key))
	s.Observer.TimerRemoved(v.Key)
}

// forgetTimer updates the derived data for a timer that was replaced or removed, if there was one.
func (s *State) forgetTimer(old packed) {
	if old == "" {
		return
	}
	t := unpackTimer(old)
	s.orderOf(&t).remove(old)
	s.timerJobs.Delete(hashedTimer{t.JobHash, old})
	s.countSuspended(&t, -1)
	partition := t.Body.Partition
	if s.TimerBodies[partition] -= t.BodyBytes; s.TimerBodies[partition] == 0 {
		delete(s.TimerBodies, partition)
	}
}

func (s *State) countSuspended(t *Timer, n int64) {
	if !t.Wakes {
		return
	}
	s.Suspended[t.Queue()] += n
	if s.Suspended[t.Queue()] == 0 {
		delete(s.Suspended, t.Queue())
	}
}
