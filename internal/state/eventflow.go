package state

import (
	"queend"
	"queend/internal/disk/codec"
)

// FlowRef names the flow policy of a group on a queue.
type FlowRef struct {
	Queue queend.QueueID `dump:"queue"`
	Group string         `dump:"group"`
}

func (r *FlowRef) encode(e *codec.Encoder, kind byte) {
	e.Byte(kind)
	e.Uint(uint64(r.Queue))
	e.Text(r.Group)
}

func decodeFlowRef(d *codec.Decoder) FlowRef {
	return FlowRef{Queue: queend.QueueID(d.Uint()), Group: d.Text()}
}

// find returns the flow, or nil.
func (r *FlowRef) find(s *State) *Flow {
	if q := s.Queues[r.Queue]; q != nil {
		return q.Flows[r.Group]
	}
	return nil
}

func (r *FlowRate) encode(e *codec.Encoder) {
	e.Int(r.Messages)
	e.Int(r.PerSeconds)
	e.Int(r.Burst)
}

func decodeFlowRate(d *codec.Decoder) FlowRate {
	r := FlowRate{Messages: d.Int(), PerSeconds: d.Int(), Burst: d.Int()}
	if d.Err == nil && r.Messages > 0 && min(r.PerSeconds, r.Burst) <= 0 {
		d.Fail("a rate has no period or no burst")
	}
	return r
}

func (l *KeyLimits) encode(e *codec.Encoder) {
	e.Int(l.Concurrency)
	l.Rate.encode(e)
	e.Int(l.Weight)
}

func decodeKeyLimits(d *codec.Decoder) KeyLimits {
	return KeyLimits{Concurrency: d.Int(), Rate: decodeFlowRate(d), Weight: d.Int()}
}

// FlowSet creates or replaces a flow policy. The settings of its keys stay.
type FlowSet struct {
	FlowRef
	Policy FlowPolicy `dump:"policy"`
}

func (v *FlowSet) encode(e *codec.Encoder) {
	v.FlowRef.encode(e, kindFlowSet)
	e.Text(v.Policy.KeySeparator)
	e.Int(v.Policy.Concurrency)
	v.Policy.Rate.encode(e)
	v.Policy.PerKey.encode(e)
}

func (v *FlowSet) decode(d *codec.Decoder) {
	v.FlowRef = decodeFlowRef(d)
	v.Policy = FlowPolicy{KeySeparator: d.Text(), Concurrency: d.Int(), Rate: decodeFlowRate(d), PerKey: decodeKeyLimits(d)}
}

func (v *FlowSet) apply(s *State, _ int64) {
	q := s.Queues[v.Queue]
	if q == nil {
		return
	}
	f := q.Flows[v.Group]
	if f == nil {
		if q.Flows == nil {
			q.Flows = map[string]*Flow{}
		}
		f = NewFlow(q, v.Group, nil)
		q.Flows[v.Group] = f
	}
	s.touchFlow(f)
	f.Policy = new(v.Policy)
	s.Observer.FlowChanged(f)
}

// FlowGone removes a flow policy with the settings of its keys.
type FlowGone struct{ FlowRef }

func (v *FlowGone) encode(e *codec.Encoder) { v.FlowRef.encode(e, kindFlowGone) }
func (v *FlowGone) decode(d *codec.Decoder) { v.FlowRef = decodeFlowRef(d) }

func (v *FlowGone) apply(s *State, _ int64) {
	if f := v.find(s); f != nil {
		s.dropFlow(f)
	}
}

func (s *State) dropFlow(f *Flow) {
	s.touchFlow(f)
	delete(f.Queue.Flows, f.Group)
	s.Observer.FlowRemoved(f)
}

// FlowKeySet replaces the override and the pause of one key.
type FlowKeySet struct {
	FlowRef
	Key string `dump:"key"`
	FlowKey
}

func (v *FlowKeySet) encode(e *codec.Encoder) {
	v.FlowRef.encode(e, kindFlowKeySet)
	e.Text(v.Key)
	v.Override.encode(e)
	e.Int(v.PausedUntil)
}

func (v *FlowKeySet) decode(d *codec.Decoder) {
	v.FlowRef, v.Key = decodeFlowRef(d), d.Text()
	v.FlowKey = FlowKey{Override: decodeKeyLimits(d), PausedUntil: d.Int()}
}

func (v *FlowKeySet) apply(s *State, _ int64) {
	f := v.find(s)
	if f == nil {
		return
	}
	s.touchFlow(f)
	f.setKey(v.Key, v.FlowKey)
	s.Observer.FlowKeyChanged(f, v.Key)
}
