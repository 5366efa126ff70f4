package state

import (
	"iter"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
)

// objectBit keeps the numbers of objects apart from those of segment files, in runs and in caches.
const objectBit queend.FileID = 1 << 63

// ObjectNumber returns the number of the object that a record begins. No two records have the same timestamp.
func ObjectNumber(rec *Record) queend.FileID { return objectBit | queend.FileID(rec.Timestamp) }

// IsObject reports whether a number is that of an object, and not of a segment file.
func IsObject(id queend.FileID) bool { return id&objectBit != 0 }

// ObjectInfo is what the log says about an object, which is a segment file in the bucket (OS19).
type ObjectInfo struct {
	Number    queend.FileID  `dump:"number"`
	Timeline  queend.ID      `dump:"timeline"` // the folder in which it is
	Name      queend.ID      `dump:"name"`     // random, so that copies of a broker never choose the same
	Queue     queend.QueueID `dump:"queue"`
	Bytes     int64          `dump:"bytes"`     // 0 until the upload is complete
	PurgedAt  int64          `dump:"purgedAt"`  // since when it holds purged messages, or 0
	RetiredAt int64          `dump:"retiredAt"` // since when it waits to be deleted, or 0
}

// Object is an object with counts that are derived from the cold runs of the partitions.
type Object struct {
	ObjectInfo
	Runs      int
	LiveBytes int64  // of those runs
	epoch     uint32 // see dirtyTracker
}

// ObjectTable holds the objects in the order of their numbers, and their totals.
type ObjectTable struct {
	byNumber         sortedMap[queend.FileID, *Object]
	Runs             int
	Bytes, LiveBytes int64
}

// Get returns the object with a number, or nil.
func (t *ObjectTable) Get(number queend.FileID) *Object {
	o, _ := t.byNumber.Get(number)
	return o
}

// Len counts the objects, also those without runs.
func (t *ObjectTable) Len() int { return t.byNumber.Len() }

// Span returns the lowest and the highest number, or zeros.
func (t *ObjectTable) Span() (lowest, highest queend.FileID) {
	lowest, _, _ = t.byNumber.Min()
	highest, _, _ = t.byNumber.Max()
	return lowest, highest
}

// Timelines returns those in whose folders the objects up to a number are.
func (t *ObjectTable) Timelines(through queend.FileID) map[queend.ID]bool {
	found := map[queend.ID]bool{}
	t.byNumber.Scan(func(number queend.FileID, o *Object) bool {
		if number <= through {
			found[o.Timeline] = true
		}
		return number < through
	})
	return found
}

// InUse yields the objects that have runs, the oldest first. The table must not change meanwhile.
func (t *ObjectTable) InUse(yield func(*Object) bool) {
	if t.Runs > 0 {
		t.byNumber.Scan(func(_ queend.FileID, o *Object) bool { return o.Runs == 0 || yield(o) })
	}
}

// All yields the objects, the oldest first. The table may change meanwhile.
func (t *ObjectTable) All() iter.Seq[*Object] {
	return func(yield func(*Object) bool) {
		for next := objectBit; next != 0; {
			var o *Object
			t.byNumber.Ascend(next, func(_ queend.FileID, first *Object) bool {
				o = first
				return false
			})
			if o == nil || !yield(o) {
				return
			}
			next = o.Number + 1
		}
	}
}

// count adds runs to the counts of their objects, or with a sign of -1 takes them away.
func (t *ObjectTable) count(runs index.Runs, sign int) {
	for i := range runs {
		if o, bytes := t.Get(runs[i].File), int64(sign)*int64(runs[i].Bytes); o != nil {
			o.Runs, o.LiveBytes = o.Runs+sign, o.LiveBytes+bytes
			t.Runs, t.LiveBytes = t.Runs+sign, t.LiveBytes+bytes
		}
	}
}

func (o *Object) snapshot(e *codec.Encoder) { e.Entry((&ObjectSet{o.ObjectInfo}).encode) }

// ObjectSet begins an object, or replaces what is known of it. An object is begun before its upload, so that a failed
// upload leaves nothing that the log does not name (OS20).
type ObjectSet struct{ ObjectInfo }

func (v *ObjectSet) encode(e *codec.Encoder) {
	e.Byte(kindObjectSet)
	e.Uint(uint64(v.Number))
	e.ID(v.Timeline)
	e.ID(v.Name)
	e.Uint(uint64(v.Queue))
	e.Int(v.Bytes)
	e.Int(v.PurgedAt)
	e.Int(v.RetiredAt)
}

func (v *ObjectSet) decode(d *codec.Decoder) {
	v.ObjectInfo = ObjectInfo{
		Number: decodeObjectNumber(d), Timeline: d.ID(), Name: d.ID(), Queue: queend.QueueID(d.Uint()),
		Bytes: d.Int(), PurgedAt: d.Int(), RetiredAt: d.Int(),
	}
}

func (v *ObjectSet) apply(s *State, _ int64) {
	o := s.Objects.Get(v.Number)
	if o == nil {
		o = new(Object)
		s.Objects.byNumber.Set(v.Number, o)
	}
	s.touchObject(o)
	s.Objects.Bytes += v.Bytes - o.Bytes
	o.ObjectInfo = v.ObjectInfo
}

// ObjectGone forgets an object that no run uses.
type ObjectGone struct {
	Number queend.FileID `dump:"number"`
}

func (v *ObjectGone) encode(e *codec.Encoder) { e.Byte(kindObjectGone); e.Uint(uint64(v.Number)) }
func (v *ObjectGone) decode(d *codec.Decoder) { v.Number = decodeObjectNumber(d) }

func (v *ObjectGone) apply(s *State, _ int64) {
	if o := s.Objects.Get(v.Number); o != nil {
		s.touchObject(o)
		s.Objects.byNumber.Delete(v.Number)
		s.Objects.Bytes -= o.Bytes
	}
}

func decodeObjectNumber(d *codec.Decoder) queend.FileID {
	number := queend.FileID(d.Uint())
	if d.Err == nil && !IsObject(number) {
		d.Fail("an object has the number of a segment file")
	}
	return number
}
