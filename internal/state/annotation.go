package state

import (
	"encoding/binary"
	"iter"

	"queend"
	"queend/internal/disk/codec"
)

// AnnotationKind says what a JobAnnotation is about. Its values are on disk.
type AnnotationKind string

// The kinds of annotations.
const (
	Cancellation      AnnotationKind = "cancel"      // the message must not be delivered again (J6)
	TimerCancellation AnnotationKind = "timerCancel" // the same for one group and the message that a timer will push
	Progress          AnnotationKind = "progress"    // what the worker of the message has last reported (J4)
	Replacement       AnnotationKind = "replaced"    // the message had expired when a newer version came (J11)
)

// AnnotationKey identifies a JobAnnotation.
type AnnotationKey struct {
	Kind  AnnotationKind `dump:"kind"`
	Queue queend.QueueID `dump:"queue"`
	At    Address        `dump:"at"`             // zero for a timer
	Timer string         `dump:"timer,omitzero"` // the key of that timer
	Group string         `dump:"group"`          // "" cancels for all groups, also for later ones
}

// JobAnnotation is what memory keeps about one unfinished message, besides the cursors. A sweep removes it some time
// after the message, its partition or its queue is gone.
type JobAnnotation struct {
	AnnotationKey
	Time  int64     `dump:"time"`
	TxnID string    `dump:"transactionId"`
	ID    queend.ID `dump:"id,omitzero"`    // the lease that has reported progress, or the message id of a timer
	Value string    `dump:"value,omitzero"` // the progress, which may be encrypted
}

// key sorts the annotations of a kind by queue, partition and offset.
func (k *AnnotationKey) key() Key {
	name := binary.BigEndian.AppendUint64(make([]byte, 0, 64), uint64(k.Queue))
	name = binary.BigEndian.AppendUint64(name, uint64(k.At.Partition))
	name = binary.BigEndian.AppendUint64(name, uint64(k.At.Offset))
	name = binary.BigEndian.AppendUint16(name, uint16(len(k.Timer)))
	return Key{Space: string(k.Kind), Name: string(append(append(name, k.Timer...), k.Group...))}
}

// annotationKeyBytes is the length of the numbers with which that key begins.
const annotationKeyBytes = 3*8 + 2

// Fits reports whether the key is short enough to be stored.
func (k *AnnotationKey) Fits() bool { return annotationKeyBytes+len(k.Timer)+len(k.Group) <= MaxRowKey }

func annotationKeyOf(key Key) AnnotationKey {
	fixed, names := []byte(key.Name[:annotationKeyBytes]), key.Name[annotationKeyBytes:]
	number := func(i int) uint64 { return binary.BigEndian.Uint64(fixed[8*i:]) }
	timerBytes := binary.BigEndian.Uint16(fixed[3*8:])
	return AnnotationKey{
		Kind: AnnotationKind(key.Space), Queue: queend.QueueID(number(0)),
		At:    Address{queend.PartitionID(number(1)), queend.Offset(number(2))},
		Timer: names[:timerBytes], Group: names[timerBytes:],
	}
}

func (k *AnnotationKey) encode(e *codec.Encoder) {
	e.Text(string(k.Kind))
	e.Uint(uint64(k.Queue))
	e.Uint(uint64(k.At.Partition))
	e.Offset(k.At.Offset)
	e.Text(k.Timer)
	e.Text(k.Group)
}

func (k *AnnotationKey) decode(d *codec.Decoder) {
	k.Kind, k.Queue = AnnotationKind(d.Text()), queend.QueueID(d.Uint())
	k.At = Address{queend.PartitionID(d.Uint()), d.Offset()}
	k.Timer, k.Group = d.Text(), d.Text()
	known := k.Kind == Cancellation || k.Kind == TimerCancellation || k.Kind == Progress || k.Kind == Replacement
	valid := known && k.Fits()
	if d.Err == nil && !valid {
		d.Fail("a note has an invalid key")
	}
}

func (n *JobAnnotation) encodeFields(e *codec.Encoder) {
	e.Int(n.Time)
	e.Text(n.TxnID)
	e.ID(n.ID)
	e.Text(n.Value)
}

func (n *JobAnnotation) decodeFields(d *codec.Decoder) {
	n.Time, n.TxnID, n.ID, n.Value = d.Int(), d.Text(), d.ID(), d.Text()
}

func unpackAnnotation(p packed) JobAnnotation {
	n := JobAnnotation{AnnotationKey: annotationKeyOf(p.key())}
	n.decodeFields(&codec.Decoder{Buf: []byte(p.fields())})
	return n
}

// AnnotationSet creates or replaces an annotation.
type AnnotationSet struct{ JobAnnotation }

func (v *AnnotationSet) encode(e *codec.Encoder) {
	e.Byte(kindAnnotationSet)
	v.AnnotationKey.encode(e)
	v.encodeFields(e)
}

func (v *AnnotationSet) decode(d *codec.Decoder) {
	v.AnnotationKey.decode(d)
	v.decodeFields(d)
}

func (v *AnnotationSet) apply(s *State, _ int64) {
	var fields codec.Encoder
	v.encodeFields(&fields)
	if old := s.JobAnnotations.set(s, pack(v.key(), string(fields.Buf))); old == "" {
		s.countCancel(&v.AnnotationKey, 1)
	}
	if v.Kind == Cancellation {
		s.Observer.Cancelled(&v.AnnotationKey)
	}
}

// AnnotationGone removes an annotation.
type AnnotationGone struct{ AnnotationKey }

func (v *AnnotationGone) encode(e *codec.Encoder) {
	e.Byte(kindAnnotationGone)
	v.AnnotationKey.encode(e)
}

func (v *AnnotationGone) apply(s *State, _ int64) {
	if old := s.JobAnnotations.remove(s, v.key()); old != "" {
		s.countCancel(&v.AnnotationKey, -1)
	}
}

func (s *State) countCancel(k *AnnotationKey, n int) {
	if k.Kind != Cancellation {
		return
	}
	s.cancels[k.At.Partition] += n
	if s.cancels[k.At.Partition] == 0 {
		delete(s.cancels, k.At.Partition)
	}
}

// JobAnnotation returns the annotation with a key.
func (s *State) JobAnnotation(k AnnotationKey) (n JobAnnotation, found bool) {
	if s.JobAnnotations.Len() == 0 {
		return n, false
	}
	return s.JobAnnotations.Get(k.key())
}

// AnnotationsFrom yields the annotations of one kind in the order of their keys, beginning at a key. The state must not
// change meanwhile.
func (s *State) AnnotationsFrom(first AnnotationKey) iter.Seq[JobAnnotation] {
	return func(yield func(JobAnnotation) bool) {
		s.JobAnnotations.From(first.key())(func(n JobAnnotation) bool { return n.Kind == first.Kind && yield(n) })
	}
}

// HasCancels reports whether a message of a partition may be cancelled.
func (s *State) HasCancels(p *Partition) bool {
	return len(s.cancels) > 0 && s.cancels[p.ID] > 0
}

// Cancels yields one note for each message in [from, end) that is cancelled for a group.
func (s *State) Cancels(p *Partition, g *Group, from, end queend.Offset) iter.Seq[JobAnnotation] {
	return func(yield func(JobAnnotation) bool) {
		if !s.HasCancels(p) {
			return
		}
		next := max(from, 0)
		for n := range s.AnnotationsFrom(AnnotationKey{
			Kind: Cancellation, Queue: p.Queue.ID, At: Address{p.ID, next},
		}) {
			if n.At.Partition != p.ID || n.At.Offset >= end {
				return
			}
			concerns := n.Group == "" || n.Group == g.Name
			if !concerns || n.At.Offset < next {
				continue
			}
			next = n.At.Offset + 1
			if !yield(n) {
				return
			}
		}
	}
}

// FirstCancel returns the first note that Cancels yields.
func (s *State) FirstCancel(p *Partition, g *Group, from, end queend.Offset) (first JobAnnotation, found bool) {
	for n := range s.Cancels(p, g, from, end) {
		return n, true
	}
	return first, false
}

// CancelOf returns the note that cancels a message for a group.
func (s *State) CancelOf(p *Partition, g *Group, off queend.Offset) (n JobAnnotation, found bool) {
	if !s.HasCancels(p) {
		return n, false
	}
	key := AnnotationKey{Kind: Cancellation, Queue: p.Queue.ID, At: Address{p.ID, off}}
	n, found = s.JobAnnotation(key)
	if !found {
		key.Group = g.Name
		n, found = s.JobAnnotation(key)
	}
	return n, found
}

// IsCancelled reports whether CancelOf finds an annotation.
func (s *State) IsCancelled(p *Partition, g *Group, off queend.Offset) bool {
	_, found := s.CancelOf(p, g, off)
	return found
}

// HasReplacement reports whether a message has an annotation of that kind, and so must not become a dead letter.
func (s *State) HasReplacement(p *Partition, off queend.Offset) bool {
	_, found := s.JobAnnotation(AnnotationKey{Kind: Replacement, Queue: p.Queue.ID, At: Address{p.ID, off}})
	return found
}

// MaxAvoided bounds the cancelled messages that AvoidCancelled steps over at each end.
const MaxAvoided = 256

// AvoidCancelled returns the message that stands for the others in [first, newest] for a group that conflates: the
// newest that is not cancelled (J6). If too many are, it leaves all but the oldest to later claims. A cancelled result
// means that all before it are cancelled too.
func (s *State) AvoidCancelled(p *Partition, g *Group, first, newest queend.Offset) queend.Offset {
	reserved := p.Reservations()
	ofOldest := max(first, reserved.Previous(g.Name, min(newest, first+MaxAvoided)))
	for _, last := range [...]queend.Offset{newest, ofOldest} {
		for off := last; off >= max(first, last-MaxAvoided); off = reserved.Previous(g.Name, off-1) {
			if !s.IsCancelled(p, g, off) {
				return off
			}
		}
	}
	return ofOldest
}
