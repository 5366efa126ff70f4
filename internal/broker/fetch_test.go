package broker

import (
	"fmt"
	"testing"

	"queend"
	"queend/internal/inspect"
	"queend/internal/state"
)

func (r *rig) fetch(wait int64, entries ...inspect.FetchEntry) []inspect.Fetched {
	r.Helper()
	for i := range entries {
		if entries[i].MaxBytes == 0 {
			entries[i].MaxBytes = 1 << 20
		}
	}
	out, err := r.b.Query.Fetch(background,
		inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: entries, MaxWaitMS: wait})
	r.must(err)
	return out
}

func idsOf(f *inspect.Fetched) string {
	out := ""
	for i := range f.Records {
		out += fmt.Sprintf("%d:%s ", f.Records[i].Offset, f.Records[i].TxnID)
	}
	return out
}

func TestFetchReadsByOffsetAndMovesNothing(t *testing.T) {
	r := newRig(t)
	r.push("a", "b")
	r.flushed()
	r.push("c")
	out := r.fetch(0,
		inspect.FetchEntry{Queue: "q", Partition: "p"}, inspect.FetchEntry{
			Queue: "q", Partition: "p", Offset: 1, MaxBytes: 3,
		},
		inspect.FetchEntry{Queue: "q", Partition: "p", Offset: 3}, inspect.FetchEntry{
			Queue: "q", Partition: "p", Offset: 4,
		},
		inspect.FetchEntry{Queue: "q"}, inspect.FetchEntry{Queue: "none"},
	)
	want := []struct {
		ids string
		end queend.Offset
		err inspect.FetchError
	}{{"0:a 1:b 2:c ", 3, ""}, {"1:b ", 3, ""}, {"", 3, ""}, {"", 3, inspect.FetchOutOfRange}, {"", 0, ""}, {"", 0, inspect.FetchUnknown}}
	for i, w := range want {
		if got := &out[i]; idsOf(got) != w.ids || got.HighWatermark != w.end || got.Error != w.err {
			t.Errorf("entry %d: %+v, want %+v", i, got, w)
		}
	}
	r.pop(3).want("a b c")
}

func TestAWaitingFetchEndsInTime(t *testing.T) {
	r := newRig(t)
	r.push("a")
	done := make(chan []inspect.Fetched)
	go func() { done <- r.fetch(1000, inspect.FetchEntry{Queue: "q", Partition: "p", Offset: 1}) }()
	r.fetching(1)
	r.pass(2 * state.Second)
	if out := <-done; len(out[0].Records) != 0 || out[0].Error != "" {
		t.Errorf("fetched %+v", out)
	}
}

func TestOffsetsAreFoundByTime(t *testing.T) {
	r := newRig(t)
	var at []int64
	for i := range 4 {
		r.push(fmt.Sprint("a", i))
		at = append(at, r.part("p").LastPush)
		if i == 1 {
			r.flushed()
		}
		r.later(state.Second)
	}
	find := func(part string, t int64) inspect.FoundOffset {
		out, err := r.b.Query.FetchOffsets(background, state.DefaultTenant,
			[]inspect.OffsetEntry{{Queue: "q", Partition: part, Time: t}})
		r.must(err)
		return out[0]
	}
	for i := range at {
		for _, before := range []int64{0, 1} {
			if got := find("p", at[i]-before); !got.Found || got.Offset != queend.Offset(i) || got.Time != at[i] {
				t.Errorf("at %d less %d: %+v", i, before, got)
			}
		}
	}
	if got := find("p", at[3]+1); got.Found || got.HighWatermark != 4 {
		t.Errorf("after the last: %+v", got)
	}
	if got := find("o", 0); got.Found || got.Error != "" {
		t.Errorf("unwritten: %+v", got)
	}
}

// fetching waits until a number of fetches wait.
func (r *rig) fetching(n int) {
	for {
		if r.b.Telemetry.Stats().Fetches == n {
			return
		}
	}
}
