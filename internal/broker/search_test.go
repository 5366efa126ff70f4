package broker

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// searchAll follows a search to its end, and calls between after each page.
func (r *rig) searchAll(q inspect.SearchQuery, between func()) (found []inspect.Message) {
	r.Helper()
	for q.Tenant = state.DefaultTenant; ; between() {
		page, err := r.b.Query.SearchMessages(r.Context(), q)
		r.must(err)
		if len(page.Messages) > q.Limit || page.Scanned > q.Budget || page.Next != "" && page.Next == q.After {
			r.Fatalf("%+v: %d messages, %d scanned, next %q", q, len(page.Messages), page.Scanned, page.Next)
		}
		if found, q.After = append(found, page.Messages...), page.Next; page.Next == "" {
			return found
		}
	}
}

func addresses(msgs []inspect.Message) (all []string) {
	for _, m := range msgs {
		all = append(all, fmt.Sprint(m.Queue, "/", m.Partition, "/", m.Offset, " ", string(m.Payload), " ", m.Status))
	}
	return all
}

func TestASearchInPagesFindsWhatAFilteredListingHas(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{7}, 32) })
	r.options(func(o *state.Options) { o.EncryptionEnabled, o.DedupWindowSeconds = true, 0 })
	rnd := rand.New(rand.NewPCG(3, 4))
	for i := range 30 {
		var items []produce.PushItem // they share a timestamp, across partitions too
		for _, id := range rnd.Perm(6)[:4] {
			items = append(items, produce.PushItem{
				Queue: []string{"q", "q", "plain"}[rnd.IntN(3)], Partition: fmt.Sprint("p", rnd.IntN(4)), TxnID: fmt.Append(nil, "id", id),
				Headers: fmt.Appendf(nil, `{"h":"%d"}`, rnd.IntN(3)), Payload: fmt.Appendf(nil, `"word%d"`, rnd.IntN(4)),
			})
		}
		_, err := r.storeEitherWay(items)
		r.must(err)
		if r.later(5 * state.Minute); i%12 == 11 {
			r.flushed()
		}
	}
	r.popReq(func(p *consume.PopRequest) { p.Batch, p.AutoAck = 25, true })
	all, err := r.b.Query.Messages(r.Context(),
		inspect.MessagesQuery{Tenant: state.DefaultTenant, From: 1, Limit: 1000})
	r.must(err)
	f := func(q inspect.SearchQuery, keep func(m *inspect.Message) bool) {
		t.Helper()
		want := addresses(slices.DeleteFunc(slices.Clone(all.Messages), func(m inspect.Message) bool {
			return !keep(&m)
		}))
		for _, size := range [][2]int{{1000, 1000}, {1, 1000}, {1000, 1}, {3, 7}} {
			q.Limit, q.Budget = size[0], size[1]
			got := addresses(r.searchAll(q, func() { r.pushTo("q", "p0", "newer") }))
			if q.TxnID != "" && size != [2]int{1000, 1000} {
				got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
			}
			if len(want) == 0 || !slices.Equal(got, want) {
				t.Errorf("%+v:\n%q, want\n%q", q, got, want)
			}
		}
	}
	word1 := func(m *inspect.Message) bool { return bytes.Contains(m.Payload, []byte("word1")) }
	middle := all.Messages[len(all.Messages)/2].Time
	f(inspect.SearchQuery{Contains: "word"}, func(*inspect.Message) bool { return true })
	f(inspect.SearchQuery{Contains: "word1"}, word1)
	f(inspect.SearchQuery{Header: "h:2", Contains: "word1"}, func(m *inspect.Message) bool { return word1(m) && string(m.Headers) == `{"h":"2"}` })
	f(inspect.SearchQuery{Header: "h", MessagesQuery: inspect.MessagesQuery{Status: inspect.StatusCompleted}}, func(m *inspect.Message) bool { return m.Status == inspect.StatusCompleted })
	f(inspect.SearchQuery{Header: "h", MessagesQuery: inspect.MessagesQuery{To: middle, Partition: "p1"}}, func(m *inspect.Message) bool { return m.Time < middle+state.Minute && m.Partition == "p1" })
	f(inspect.SearchQuery{TxnID: "id3"}, func(m *inspect.Message) bool { return string(m.TxnID) == "id3" })
	f(inspect.SearchQuery{TxnID: "id2", MessagesQuery: inspect.MessagesQuery{From: middle, Status: inspect.StatusPending}}, func(m *inspect.Message) bool {
		return string(m.TxnID) == "id2" && m.Time >= middle && m.Status == inspect.StatusPending
	})
}

func TestASearchByIDReadsNoOtherMessages(t *testing.T) {
	r := newRig(t)
	ids := make([]string, 500)
	for i := range ids {
		ids[i] = fmt.Sprint("id", i)
	}
	r.push(ids...)
	r.flushed()
	page, err := r.b.Query.SearchMessages(r.Context(), inspect.SearchQuery{MessagesQuery: inspect.MessagesQuery{Tenant: state.DefaultTenant, Limit: 10}, TxnID: "id250", Budget: 3})
	if err != nil || len(page.Messages) != 1 || page.Next != "" {
		t.Errorf("%+v, %v", page, err)
	}
}

func TestLargeMatchesEndAPageButNotTheSearch(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.PopMaxBytes = 5 })
	r.push("long1", "long2", "long3")
	pages := 1
	if got := r.searchAll(inspect.SearchQuery{MessagesQuery: inspect.MessagesQuery{Limit: 10}, Contains: "long", Budget: 10}, func() { pages++ }); len(got) != 3 || pages == 1 {
		t.Errorf("%q in %d pages", addresses(got), pages)
	}
}

// nearlyOver is a context that has not ended, but whose deadline leaves no time.
type nearlyOver struct{ context.Context }

func (nearlyOver) Deadline() (time.Time, bool) { return time.Unix(0, 0), true }

func TestASearchThatRunsOutOfTimeReturnsWhereItWas(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c")
	q := inspect.SearchQuery{
		MessagesQuery: inspect.MessagesQuery{Tenant: state.DefaultTenant, Limit: 1}, Contains: "a", Budget: 10,
	}
	page, err := r.b.Query.SearchMessages(nearlyOver{r.Context()}, q)
	r.must(err)
	q.After = page.Next
	if rest := r.searchAll(q, func() {}); page.Scanned != 1 || len(rest) != 1 {
		t.Errorf("%+v, and then %q", page, addresses(rest))
	}
}
