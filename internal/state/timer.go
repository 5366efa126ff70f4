package state

import (
	"queend"
	"queend/internal/codec"
)

// Timer is what memory keeps of a pending timer. Its Space is the queue that it fires into. All the
// rest, such as the payload, is its body: a message in TimersQueue.
type Timer struct {
	Key
	Due     int64   `dump:"due"`
	Created int64   `dump:"created"`
	Body    Address `dump:"body"`
	// BodyBytes bounds the size of the body, so that a reader can bound its memory in advance.
	BodyBytes int64 `dump:"bodyBytes"`
	// After a refused firing (T15):
	RetryAt   int64  `dump:"retryAt,omitzero"`
	Attempts  int64  `dump:"attempts,omitzero"`
	LastError string `dump:"lastError,omitzero"`
}

// FiresAt returns the time of the next attempt to fire the timer.
func (t *Timer) FiresAt() int64 { return max(t.Due, t.RetryAt) }

// pack puts the time of firing first, where byFiring finds it without decoding.
func (t *Timer) pack() packed {
	e := codec.Encoder{Buf: appendNumbers(make([]byte, 0, 64), t.FiresAt())}
	t.encodeFields(&e)
	return pack(t.Key, string(e.Buf))
}

func unpackTimer(p packed) Timer {
	t := Timer{Key: p.key()}
	t.decodeFields(&codec.Decoder{Buf: []byte(p.fields()[8:])})
	return t
}

func (t *Timer) encodeFields(e *codec.Encoder) {
	e.Int(t.Due)
	e.Int(t.Due - t.Created) // shorter than a time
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
	e.Byte(kindTimerSet)
	v.Key.encode(e)
	v.encodeFields(e)
}

func (v *TimerSet) decode(d *codec.Decoder) {
	v.Key = decodeKey(d)
	v.decodeFields(d)
}

func (v *TimerSet) apply(s *State, _ int64) {
	item := v.pack()
	s.forgetTimer(s.Timers.set(s, item))
	s.firingOrder.add(item)
	s.TimerBodies[v.Body.Partition]++
	s.Observer.TimerAdded(v.FiresAt())
}

// TimerGone removes a timer that has fired or was cancelled.
type TimerGone struct{ Key }

func (v *TimerGone) encode(e *codec.Encoder) { e.Byte(kindTimerGone); v.Key.encode(e) }
func (v *TimerGone) decode(d *codec.Decoder) { v.Key = decodeKey(d) }
func (v *TimerGone) apply(s *State, _ int64) { s.forgetTimer(s.Timers.remove(s, v.Key)) }

// forgetTimer updates the derived data for a timer that was replaced or removed, if there was one.
func (s *State) forgetTimer(old packed) {
	if old == "" {
		return
	}
	s.firingOrder.remove(old)
	partition := unpackTimer(old).Body.Partition
	if s.TimerBodies[partition]--; s.TimerBodies[partition] == 0 {
		delete(s.TimerBodies, partition)
	}
}
