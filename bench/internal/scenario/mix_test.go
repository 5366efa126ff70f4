package scenario

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/bench/internal/benchtest"
	"queend/bench/internal/load"
)

func TestMain(m *testing.M) { os.Exit(benchtest.Run(m)) }

// emptyStore is a system that has lost all its keys.
type emptyStore struct{ load.System }

func (emptyStore) Audit(context.Context, int, func([]byte) error) error { return nil }

func TestTheSoakNoticesALostKeyAndACheckOfNoKeys(t *testing.T) {
	for sent, want := range map[uint32]string{3: "key 2 of partition 0 is missing", 2: "no key"} {
		l := &load.Steady{Fixture: &load.Fixture{System: emptyStore{}, Shape: load.Shape{KeySeconds: 3600}, Sent: []uint32{sent}}}
		m := &mix{marks: []mark{{time.Now(), map[*load.Steady][]uint32{l: {2}}}}}
		if _, err := m.checkKeys(t.Context(), l); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("after %d keys: %v", sent, err)
		}
	}
}

func TestASoakKeepsItsFiguresIfOnlyTheStopOfTheBrokerFails(t *testing.T) {
	// The loads have no consumers, which would notice the end of the broker before the stop does.
	row := &scenarioFile{Seconds: 1, Entries: []rowEntry{{System: "queend"}, {System: "queend", As: "second"}}}
	f := func(failure error, wantVoid string, wantChecked ...int64) {
		t.Helper()
		r := &runner{}
		r.Dir, r.Factory.Binary = t.TempDir(), benchtest.Binary
		results, err := r.withMix(t.Context(), row, func(_ context.Context, m *mix) error {
			m.results[0].Checked, m.results[1].Checked = 10, 20
			m.loads[0].Server().Kill()
			return failure
		})
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(results[0].Void, wantVoid) {
			t.Errorf("the result is void because of %q, want %q", results[0].Void, wantVoid)
		}
		var checked []int64
		for _, result := range results {
			checked = append(checked, result.Checked)
		}
		if !slices.Equal(checked, wantChecked) {
			t.Errorf("%s: the loads have checked %v messages, want %v", wantVoid, checked, wantChecked)
		}
	}
	f(nil, "the server ended with code -1", 10, 20)
	f(errors.New("a message is missing"), "a message is missing", 10)
}
