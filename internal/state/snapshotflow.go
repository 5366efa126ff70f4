package state

import "queend/internal/disk/codec"

// A flow is one entity of a checkpoint, with all its keys. They are too many to encode in one hold of the lock,
// so saving a flow writes its policy and freezes its keys, which the walk then writes in steps.

// frozenKeys are the keys of a flow as they were at the cut.
type frozenKeys struct {
	flow FlowRef
	keys sortedMap[string, *FlowKey]
}

func (s *State) snapshotFlow(e *codec.Encoder, f *Flow) {
	e.Entry((&FlowSet{f.Ref(), *f.Policy}).encode)
	s.tracker.flowKeys = append(s.tracker.flowKeys, frozenKeys{f.Ref(), copyOfMap(f.keys)})
}

func (s *State) touchFlow(f *Flow) {
	touch(s, &f.epoch, &s.tracker.changed.flows, f, func(e *codec.Encoder) { s.snapshotFlow(e, f) })
}

// flow saves a flow, or its tombstone.
func (w *walk) flow(f *Flow) {
	save(w, &f.epoch, f.Queue.Flows[f.Group] == f, func(e *codec.Encoder) { w.state.snapshotFlow(e, f) }, &FlowGone{f.Ref()})
}

// flowKeys saves the frozen keys.
func (w *walk) flowKeys() {
	t := &w.state.tracker
	for len(t.flowKeys) > 0 {
		frozen := t.flowKeys[0]
		t.flowKeys = t.flowKeys[1:]
		for name, key := range frozen.keys.Scan {
			t.entries.Entry((&FlowKeySet{frozen.flow, name, *key}).encode)
			w.step()
		}
	}
}
