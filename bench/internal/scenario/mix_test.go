package scenario

import (
	"context"
	"strings"
	"testing"
	"time"

	"queend/bench/internal/load"
)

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
