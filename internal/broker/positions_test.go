package broker

import (
	"math"
	"slices"
	"testing"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

func TestPositionsSurviveReplayAndEveryKindOfCheckpoint(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	set := func(positions ...consume.Position) {
		t.Helper()
		out, _, err := r.b.TransactionWith(t.Context(), state.DefaultTenant, nil, nil, nil, Riders{Positions: positions})
		if err != nil || !out.Success {
			t.Fatal(out, err)
		}
	}
	want := func(want ...inspect.StoredPosition) {
		t.Helper()
		r.reopen()
		var got []inspect.StoredPosition
		r.must(r.b.Query.EachPosition(t.Context(), state.DefaultTenant, "g", func(part []inspect.StoredPosition) error {
			got = append(got, part...)
			return nil
		}))
		if !slices.Equal(got, want) {
			t.Fatalf("positions %+v, want %+v", got, want)
		}
	}
	far := inspect.StoredPosition{Queue: "q", Partition: "p", Found: true, Offset: math.MaxInt64}
	noted := inspect.StoredPosition{Queue: "q", Partition: "new", Found: true, Offset: 1, Metadata: "m"}

	set(consume.Position{Queue: "q", Partition: "p", Group: "g", Offset: far.Offset})
	want(far)
	set(consume.Position{Queue: "q", Partition: "new", Group: "g", Offset: 1, Metadata: "m"})
	want(far, noted)
	r.flushed()
	r.checkpointed(true)
	want(far, noted)
	set(consume.Position{Queue: "q", Partition: "new", Group: "g", Forget: true})
	r.checkpointed(false)
	want(far)
	r.close()
	if found := live(verified(t, r.cfg.Dir)); len(found) > 0 {
		t.Errorf("verify finds %v", found)
	}
}
