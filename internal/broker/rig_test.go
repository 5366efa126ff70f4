package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"queend"
	"queend/internal/backup"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
)

// rig drives a broker with a manual clock. Its helpers default to queue "q", partition "p" and the
// default group.
type rig struct {
	*testing.T
	b   *Broker
	cfg engine.Config
	now int64 // written atomically, because the log reads it too
	ops int   // operations so far; every other one goes through a Turn
}

func newRig(t *testing.T, change ...func(*engine.Config)) *rig {
	r := &rig{T: t, now: 1_700_000_000 * state.Second}
	r.cfg = engine.Config{
		Dir: t.TempDir(), Now: func() int64 { return atomic.LoadInt64(&r.now) }, Rand: rand.New(rand.NewPCG(1, 2)),
		Manual: true, Sync: log.SyncNever, OnFail: func(err error) { t.Errorf("the broker failed: %v", err) },
	}
	for _, f := range change {
		f(&r.cfg)
	}
	r.open()
	t.Cleanup(func() { r.close() })
	return r
}

func (r *rig) open() {
	r.Helper()
	b, err := Open(r.cfg)
	r.must(err)
	r.b = b
}

// close allows for a backup that is incomplete, because many tests end with a bucket that fails.
func (r *rig) close() {
	if r.b == nil {
		return
	}
	if err := r.stop(); !errors.Is(err, backup.ErrNotBackedUp) {
		r.must(err)
	}
}

func (r *rig) stop() error {
	defer func() { r.b = nil }()
	return r.b.Close(context.Background())
}

func (r *rig) reopen() {
	r.Helper()
	r.close()
	r.open()
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// later advances the clock without firing timers.
func (r *rig) later(d int64) { atomic.AddInt64(&r.now, d) }

// pass advances the clock and fires the timers that are due.
func (r *rig) pass(d int64) {
	r.later(d)
	r.b.Tick()
}

// flushed moves every message from memory into segment files.
func (r *rig) flushed() {
	r.Helper()
	_, err := r.b.Store.Flusher.Flush()
	r.must(err)
}

func (r *rig) push(ids ...string) {
	r.Helper()
	r.pushTo("q", "p", ids...)
}

func (r *rig) pushTo(queue, part string, ids ...string) {
	r.Helper()
	var items []produce.PushItem
	for _, id := range ids {
		items = append(items, produce.PushItem{Queue: queue, Partition: part, TxnID: []byte(id), Payload: []byte(`"` + id + `"`)})
	}
	results, err := r.storeEitherWay(items)
	r.must(err)
	for _, res := range results {
		if res.Status != produce.PushQueued {
			r.Fatalf("push: %+v", res)
		}
	}
}

// options changes the options of q, and creates q if needed.
func (r *rig) options(change func(*state.Options)) {
	r.Helper()
	r.b.Engine.Locked(func() {
		q := r.b.Engine.State.Queue(state.DefaultTenant, "q")
		if q == nil {
			rec := r.b.Engine.Begin()
			rec.Add(r.b.Engine.AddQueue(rec, state.DefaultTenant, "q"))
			r.b.Engine.Commit(rec)
			q = r.b.Engine.State.Queue(state.DefaultTenant, "q")
		}
		rec := r.b.Engine.Begin()
		ev := &state.QueueSet{
			ID: q.ID, UUID: q.UUID, Tenant: q.Tenant, Name: q.Name, Created: q.Created,
			Namespace: q.Namespace, Task: q.Task, Implicit: q.Implicit, Options: q.Options,
		}
		change(&ev.Options)
		rec.Add(ev)
		r.b.Engine.Commit(rec)
	})
}

// popReq pops up to 100 messages from all partitions of q, unless change says otherwise.
func (r *rig) popReq(change ...func(*consume.PopRequest)) *consume.PopResult {
	r.Helper()
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 100, Partitions: 64, Mode: "all"}
	for _, f := range change {
		f(&req)
	}
	res, err := r.popEitherWay(req)
	r.must(err)
	return res
}

// pop claims up to n messages.
func (r *rig) pop(n int) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Batch = n })}
}

func (r *rig) popAs(group string, n int) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Batch, q.Group = n, group })}
}

type popped struct {
	r *rig
	*consume.PopResult
}

// want checks the transaction ids of a pop, in order.
func (p *popped) want(ids string) *popped {
	p.r.Helper()
	var got []string
	for i := range p.Messages {
		got = append(got, string(p.Messages[i].TxnID))
	}
	if s := strings.Join(got, " "); s != ids {
		p.r.Fatalf("popped %q, want %q", s, ids)
	}
	return p
}

func (p *popped) attempt(n int) *popped {
	p.r.Helper()
	for i := range p.Messages {
		if p.Messages[i].Attempt != n {
			p.r.Fatalf("%s is delivery %d, want %d", p.Messages[i].TxnID, p.Messages[i].Attempt, n)
		}
	}
	return p
}

// ackCallOf parses "a=completed b=failed:text c=retry~500" into items for one partition. The
// number after ~ is delayMs.
func ackCallOf(t *testing.T, part queend.ID, lease, call string) []consume.AckItem {
	t.Helper()
	words := map[string]consume.Signal{
		"completed": consume.Completed, "retry": consume.Retry, "failed": consume.Failed, "dlq": consume.DLQ,
	}
	var items []consume.AckItem
	for one := range strings.FieldsSeq(call) {
		it := consume.AckItem{Partition: part.String(), Lease: lease, DelayMS: -1}
		id, rest, _ := strings.Cut(one, "=")
		rest, it.Error, _ = strings.Cut(rest, ":")
		word, delay, delayed := strings.Cut(rest, "~")
		if delayed {
			fmt.Sscan(delay, &it.DelayMS)
		}
		if it.Signal = words[word]; it.Signal == 0 {
			t.Fatalf("item %q", one)
		}
		it.TxnID = []byte(id)
		items = append(items, it)
	}
	return items
}

func (r *rig) ackItems(group string, items []consume.AckItem) []consume.AckResult {
	r.Helper()
	results, err := r.ackEitherWay(group, items)
	r.must(err)
	return results
}

// ack settles messages under the pop's lease.
func (p *popped) ack(call string) []consume.AckResult {
	p.r.Helper()
	return p.r.ackItems(p.Group, ackCallOf(p.r.T, p.Messages[0].PartitionUUID, p.LeaseID.String(), call))
}

// leaseless settles messages of p without a lease.
func (r *rig) leaseless(group, call string) []consume.AckResult {
	r.Helper()
	return r.ackItems(group, ackCallOf(r.T, r.part("p").UUID, "", call))
}

func (r *rig) part(name string) *state.Partition {
	r.Helper()
	p := r.b.Engine.State.Partition(r.b.Engine.State.Queue(state.DefaultTenant, "q"), name)
	if p == nil {
		r.Fatalf("no partition %q", name)
	}
	return p
}

// cursor is the committed offset of a group on p.
func (r *rig) cursor(group string) queend.Offset {
	r.Helper()
	p := r.part("p")
	cur := p.Cursors.Find(p.Queue.Groups[group].ID)
	if cur == nil {
		r.Fatalf("%s has no cursor", group)
	}
	return cur.Committed
}

// said checks the results of an ack, in the notation of answers.
func (r *rig) said(results []consume.AckResult, want string) {
	r.Helper()
	if got := answers(results); got != want {
		r.Fatalf("answers %q, want %q", got, want)
	}
}

// deadLetters lists the dead letters of q as "id:error", the newest first.
func (r *rig) deadLetters() string {
	r.Helper()
	var out []string
	for _, l := range r.page().Letters {
		out = append(out, string(l.TxnID)+":"+l.Error)
	}
	return strings.Join(out, " ")
}

func (r *rig) page(change ...func(*deadletter.DeadLetterQuery)) deadletter.DeadLetterPage {
	r.Helper()
	q := "q"
	query := deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &q, Limit: 100}
	for _, f := range change {
		f(&query)
	}
	page, err := r.b.DeadLetters.DeadLetters(context.Background(), query)
	r.must(err)
	return page
}

// wantCode checks that an error is a refusal with the code.
func (r *rig) wantCode(err error, code engine.ErrorCode) {
	r.Helper()
	refusal, ok := err.(*engine.Refusal)
	if !ok || refusal.Code != code {
		r.Fatalf("error %v, want a refusal %q", err, code)
	}
}

func series(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprint(prefix, i)
	}
	return ids
}

func sortedIDs(messages []consume.Delivered) string {
	var ids []string
	for i := range messages {
		ids = append(ids, string(messages[i].TxnID))
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// skipIfShort leaves a test that takes several seconds to make test-full.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too long for -short; make test-full runs it")
	}
}
