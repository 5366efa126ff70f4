package state

import (
	"fmt"
	"slices"
	"testing"
)

var testFlow = FlowRef{1, "g"}

func pauseKey(key string, until int64) Event {
	return &FlowKeySet{testFlow, key, FlowKey{PausedUntil: until}}
}

// pausedKeys returns a state whose policy has the keys k1 to kn, each paused until its number.
func pausedKeys(n int) *State {
	s := New()
	applyEvents(s, &QueueSet{ID: 1, Name: "q"}, &FlowSet{FlowRef: testFlow})
	for i := 1; i <= n; i++ {
		applyEvents(s, pauseKey(fmt.Sprint("k", i), int64(i)))
	}
	return s
}

// saveInSteps saves a checkpoint, and applies one event after the cut and at each pause. It returns the size of
// the largest part.
func saveInSteps(s *State, full bool, meanwhile ...Event) (entries []byte, largest int) {
	add := func(part []byte) {
		entries, largest = append(entries, part...), max(largest, len(part))
		if len(meanwhile) > 0 {
			applyEvents(s, meanwhile[0])
			meanwhile = meanwhile[1:]
		}
	}
	add(s.BeginSnapshot())
	add(s.WalkSnapshot(full, 10, add))
	s.EndSnapshot(true)
	return entries, largest
}

func digestOf(s *State) (sum Digest) {
	sum.Add(snapshotEntries(s, func() {}))
	return sum
}

func TestACheckpointHasTheKeysOfItsCutAndWritesThemInSteps(t *testing.T) {
	const most = 300 // bytes: ten keys, with the policy and the queue
	for name, meanwhile := range map[string][]Event{
		"nothing":             nil,
		"keys change":         {pauseKey("k1", 0), pauseKey("k999", 5), pauseKey("new", 5)},
		"the policy is reset": {&FlowGone{testFlow}, &FlowSet{FlowRef: testFlow}, pauseKey("new", 5)},
		"the queue goes":      {&QueueGone{1}},
	} {
		s := pausedKeys(1000)
		atBase := digestOf(s)
		base, largest := saveInSteps(s, true, meanwhile...)
		if digestOf(loadChain(t, base)) != atBase || largest > most {
			t.Errorf("%s: the base differs from the state at its cut, or has %d bytes in one part", name, largest)
		}
		atDelta := digestOf(s)
		delta, largest := saveInSteps(s, false, pauseKey("k2", 0), pauseKey("k998", 0))
		if digestOf(loadChain(t, base, delta)) != atDelta || largest > most {
			t.Errorf("%s: the delta differs from the state at its cut, or has %d bytes in one part", name, largest)
		}
	}
}

func TestOnlyPausesThatHaveEndedAreFound(t *testing.T) {
	s := pausedKeys(12)
	applyEvents(s, pauseKey("k1", 0), pauseKey("k2", 99), &FlowKeySet{testFlow, "k3", FlowKey{Override: KeyLimits{Weight: 2}}})
	f := testFlow.find(s)
	if got := f.EndedPauses(10, 100); !slices.Equal(got, []string{"k4", "k5", "k6", "k7", "k8", "k9", "k10"}) {
		t.Errorf("ended at 10: %q", got)
	}
	if got := f.EndedPauses(10, 2); !slices.Equal(got, []string{"k4", "k5"}) {
		t.Errorf("the first two: %q", got)
	}
}
