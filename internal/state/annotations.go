package state

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/disk/codec"
)

// Annotation is a text that another API keeps with a queue. The broker gives it no meaning.
type Annotation struct {
	Name  string `dump:"name"`
	Value string `dump:"value"`
}

// QueueAnnotated replaces the annotations of a queue.
type QueueAnnotated struct {
	ID   queend.QueueID `dump:"id"`
	List []Annotation   `dump:"annotations"` // sorted by name
}

// Annotate returns the event that gives a queue these annotations.
func Annotate(id queend.QueueID, annotations map[string]string) *QueueAnnotated {
	ev := &QueueAnnotated{ID: id}
	for _, name := range slices.Sorted(maps.Keys(annotations)) {
		ev.List = append(ev.List, Annotation{name, annotations[name]})
	}
	return ev
}

func (v *QueueAnnotated) encode(e *codec.Encoder) {
	e.Byte(kindQueueAnnotated)
	e.Uint(uint64(v.ID))
	e.Uint(uint64(len(v.List)))
	for _, a := range v.List {
		e.Text(a.Name)
		e.Text(a.Value)
	}
}

func (v *QueueAnnotated) decode(d *codec.Decoder) {
	v.ID = queend.QueueID(d.Uint())
	for range d.Count(2) {
		v.List = append(v.List, Annotation{d.Text(), d.Text()})
	}
}

func (v *QueueAnnotated) apply(s *State, _ int64) {
	q := s.Queues[v.ID]
	if q == nil {
		return
	}
	s.touchQueue(q)
	hadNone := len(q.Annotations) == 0
	q.Annotations = make(map[string]string, len(v.List))
	for _, a := range v.List {
		q.Annotations[a.Name] = a.Value
	}
	if hadNone && len(v.List) > 0 {
		s.Observer.FirstAnnotated(q)
	}
}
