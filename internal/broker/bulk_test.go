package broker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/harness"
	"queend/test/shortcut"
)

func itemsWithIDs(n int, id func(i int) string) []produce.PushItem {
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Partition: "p", TxnID: []byte(id(i)), Payload: fmt.Append(nil, i)}
	}
	return items
}

func (r *rig) pushItems(items []produce.PushItem) []produce.PushResult {
	r.Helper()
	results, err := r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	r.must(err)
	return results
}

func TestGroupsKeepTheOrderOfTheirElements(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for range 100 {
		keys := make([]int, random.IntN(80))
		for i := range keys {
			keys[i] = random.IntN(12)
		}
		var got, want []int32
		for i := range keys {
			want = append(want, int32(i))
		}
		slices.SortStableFunc(want, func(x, y int32) int { return slices.Index(keys, keys[x]) - slices.Index(keys, keys[y]) })
		for left := produce.GroupBy(len(keys), func(i int) int { return keys[i] }); len(left.Order) > 0; {
			part, weight := left.Take(3, 10, func(int32) int { return 1 })
			single := keys[part[0]] == keys[part[len(part)-1]]
			if weight != len(part) || weight > 10 && !single || len(got) > 0 && keys[got[len(got)-1]] == keys[part[0]] {
				t.Fatalf("part %v after %v of %v", part, got, keys)
			}
			got = append(got, part...)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}
	}
}

func TestAStagedPushIsOneRecordWithTheVerdictsOfASmallOne(t *testing.T) {
	harness.SkipUnderRace(t)
	r, random := newRig(t), rand.New(rand.NewPCG(7, 8))
	known := map[string]produce.PushResult{}
	next, lastID := queend.Offset(0), ""
	for round := range 3 { // the ids of the first round are on the disk, those of the second in the tail
		items := itemsWithIDs(2*state.IndexStep, func(int) string {
			if random.IntN(4) == 0 {
				return ""
			}
			return fmt.Sprint(random.IntN(8 * state.IndexStep))
		})
		before := r.b.Engine.Log.Last()
		for i, res := range r.pushItems(items) {
			first, repeated := known[string(items[i].TxnID)]
			switch {
			case repeated && (res.Status != produce.PushDuplicate || res.ID != first.ID || res.Offset != first.Offset):
				t.Fatalf("round %d, item %d: %+v, want a duplicate of %+v", round, i, res, first)
			case !repeated && (res.Status != produce.PushQueued || res.Offset != next || res.ID.String() <= lastID):
				t.Fatalf("round %d, item %d: %+v, want offset %d and an id above %s", round, i, res, next, lastID)
			case !repeated:
				known[string(res.TxnID)], next, lastID = res, next+1, res.ID.String()
			}
		}
		if records := r.b.Engine.Log.Last() - before; records != 1 {
			t.Errorf("round %d took %d records", round, records)
		}
		if round == 0 {
			r.flushed()
		}
	}
	r.reopen()
	for _, m := range r.pop(consume.MaxPopBatch).Messages {
		if want := known[string(m.TxnID)]; m.ID != want.ID || m.Offset != want.Offset {
			t.Fatalf("message %+v was answered with %+v", m.Message, want)
		}
		next--
	}
	if next != 0 {
		t.Errorf("%d messages are missing", next)
	}
}

func TestAStagedPushThatIsTooLargeStoresNothing(t *testing.T) {
	r := newRig(t)
	r.b.Engine.Config.EntryMaxBytes = 2 * produce.PartItems * produce.MessageOverhead
	r.push("old")
	items := itemsWithIDs(3*produce.PartItems, func(i int) string { return []string{"", "old", "again", fmt.Sprint(i)}[min(i%100, 3)] })
	for i, res := range r.pushItems(items) {
		if old := i%100 == 1; old && res.Status != produce.PushDuplicate || !old && (res.Error != produce.ReasonTooLarge || !res.ID.IsZero() || len(res.TxnID) == 0) {
			t.Fatalf("item %d: %+v", i, res)
		}
	}
	r.pop(10).want("old")
}

func TestStagedPushesToOnePartitionDoNotMix(t *testing.T) {
	const pushers, n = 4, 2*produce.PartItems + 1
	r := newRig(t)
	results := make([][]produce.PushResult, pushers)
	var all sync.WaitGroup
	for k := range pushers {
		all.Go(func() {
			var err error
			items := itemsWithIDs(n, func(i int) string { return fmt.Sprint(min(i, 1)*k, "-", i) }) // they share the first id
			if results[k], err = r.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil,
				items); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	messages := r.pop(consume.MaxPopBatch).Messages
	if len(messages) != pushers*(n-1)+1 {
		t.Fatalf("%d messages are stored", len(messages))
	}
	for _, some := range results {
		for i, res := range some {
			if m := messages[res.Offset]; m.ID != res.ID || string(m.TxnID) != string(res.TxnID) || i > 1 && res.Offset != some[i-1].Offset+1 {
				t.Fatalf("item %d: %+v, but %+v is stored", i, res, m.Message)
			}
		}
	}
}

func TestAnIDIsFoundBeforeTheTimerLoopHasIndexedIt(t *testing.T) {
	r := newRig(t)
	items := itemsWithIDs(state.IndexStep+1, func(i int) string { return queend.ID{0: 1, 6: 0x70, 8: 0x80, 14: byte(i >> 8), 15: byte(i)}.String() })
	ops := make([]consume.TxnOp, len(items))
	for i := range ops {
		ops[i].Push = &items[i]
	}
	_, err := r.b.Consumer.Transaction(context.Background(), state.DefaultTenant, nil, ops, nil, consume.Riders{})
	r.must(err)
	if !r.b.Engine.State.IndexPending() {
		t.Fatal("the ids were indexed within the record")
	}
	if res := r.pushItems(items[state.IndexStep:])[0]; res.Status != produce.PushDuplicate ||
		res.Offset != state.IndexStep {
		t.Errorf("%+v, want a duplicate", res)
	}
}

func TestAPushToManyPartitionsWithManyGroupsTakesSeveralRecords(t *testing.T) {
	const partitions = 1000
	r := newRig(t)
	for g := range produce.PartWork/partitions + 1 {
		r.popReq(func(q *consume.PopRequest) { q.Group = fmt.Sprint("g", g) })
	}
	before := r.b.Engine.Log.Last()
	r.pushWide(partitions)
	if records := r.b.Engine.Log.Last() - before; records < partitions/produce.MaxSpareTargets || r.b.Telemetry.Stats().Partitions != partitions {
		t.Errorf("%d records made %d partitions", records, r.b.Telemetry.Stats().Partitions)
	}
}

func TestALargeAckIsSettledInPartsAndAnsweredInOrder(t *testing.T) {
	const n = produce.PartItems + 1
	r := newRig(t)
	r.pushWide(n)
	items := r.leaseAll(n, consume.Completed)
	items = append(items, consume.AckItem{Refused: "no"}, consume.AckItem{Partition: "what", DelayMS: -1})
	before := r.b.Engine.Log.Last()
	results, err := r.b.Consumer.Ack(context.Background(), state.DefaultTenant, "", items)
	r.must(err)
	if i := slices.IndexFunc(results, func(res consume.AckResult) bool { return !res.Success || !res.LeaseReleased }); i != n || results[n].Error != "no" || results[n+1].Error != "malformed partitionId" {
		t.Errorf("result %d: %+v", i, results[i:])
	}
	if records := r.b.Engine.Log.Last() - before; records < n/consume.PartPartitions || r.b.Engine.State.Totals.AckRequests != 1 {
		t.Errorf("%d records count as %d requests", records, r.b.Engine.State.Totals.AckRequests)
	}
}

// leaseAll pops n messages and returns acks for them.
func (r *rig) leaseAll(n int, signal consume.Signal) (items []consume.AckItem) {
	for len(items) < n {
		res := r.popReq(func(q *consume.PopRequest) { q.Partitions, q.Batch = consume.MaxPopPartitions, n })
		if len(res.Messages) == 0 {
			r.Fatalf("%d messages were leased, want %d", len(items), n)
		}
		for _, m := range res.Messages {
			items = append(items, consume.AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: signal, DelayMS: -1})
		}
	}
	return items
}

func TestOneLongErrorIsNotCopiedWholeIntoEveryDeadLetter(t *testing.T) {
	const n = 300 // copies of it would be more than a record can hold
	r := newRig(t)
	r.pushItems(itemsWithIDs(n, func(int) string { return "" }))
	items := r.leaseAll(n, consume.DLQ)
	items[0].Error = strings.Repeat("e", 1<<20)
	_, err := r.b.Consumer.Ack(context.Background(), state.DefaultTenant, "", items)
	r.must(err)
	for offset, want := range map[int]int{0: consume.SharedErrorBytes / n, n - 1: 1 << 20} {
		if got := len(r.page(func(q *deadletter.DeadLetterQuery) { q.Offset, q.Limit = offset, 1 }).Letters[0].Error); got != want {
			t.Errorf("dead letter %d has an error of %d bytes, want %d", offset, got, want)
		}
	}
}

func TestAPopLooksPastMoreStaleEntriesThanOneHoldExamines(t *testing.T) {
	const n = 2*consume.MaxExamined + 1
	r := newRig(t)
	r.pushWide(n)
	r.pop(1)
	_, err := shortcut.SeekQueue(context.Background(), r.b.Admin, state.DefaultTenant, "", "q",
		admin.SeekTarget{ToEnd: true})
	r.must(err)
	r.pushTo("q", fmt.Sprint("p", n-1), "late")
	r.pop(1).want("late")
}

func TestHeadersBoundAPopAsPayloadsDo(t *testing.T) {
	const size, n = 16 << 10, 2 * store.MaxPageOtherBytes / (16 << 10)
	r := newRig(t)
	items := itemsWithIDs(n, func(int) string { return "" })
	for i := range items {
		items[i].Headers = make([]byte, size)
	}
	r.pushItems(items)
	for _, where := range []string{"tail", "disk"} {
		for got := 0; got < n; {
			some := r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode, q.Batch, q.AutoAck = where, "all", n, true }).Messages
			if len(some) == 0 || len(some) > n/2 || some[0].Offset != queend.Offset(got) {
				t.Fatalf("%s: %d messages after %d", where, len(some), got)
			}
			got += len(some)
		}
		r.flushed()
	}
}

func TestConfigureEndsVeryManyDelaysInSeveralRecords(t *testing.T) {
	harness.SkipUnderRace(t)
	skipIfShort(t)
	const n = admin.MaxAtomicDelays + 1
	r, ctx := newRig(t), context.Background()
	r.options(func(o *state.Options) { o.RedeliveryDelayMS = 3_600_000 })
	r.pushWide(n)
	_, err := r.b.Consumer.Ack(ctx, state.DefaultTenant, "", r.leaseAll(n, consume.Failed))
	r.must(err)
	r.pop(1).want("")
	before := r.b.Engine.Log.Last()
	_, err = r.b.Admin.Configure(ctx, admin.Configure{Tenant: state.DefaultTenant, Queue: "q"})
	r.must(err)
	if records := r.b.Engine.Log.Last() - before; records < 2 {
		t.Errorf("%d records", records)
	}
	r.reopen()
	r.leaseAll(n, consume.Completed)
}

func TestPagesOfTracesFollowEachOther(t *testing.T) {
	const n = 3*inspect.TraceSearchStep + 1
	r, ctx := newRig(t), context.Background()
	var all []string
	for i := range n {
		all = append(all, fmt.Sprint(i))
		_, err := r.b.Telemetry.RecordTrace(ctx, state.DefaultTenant,
			inspect.TraceEntry{PartitionID: "p", TxnID: "t", Data: []byte(all[i])})
		if r.must(err); i == n/2 {
			r.flushed()
		}
	}
	for _, page := range []store.Page{{}, {Limit: 1}, {Offset: 3, Limit: 20}, {Offset: 2 * inspect.TraceSearchStep}, {Offset: n, Limit: 5}} {
		var got []string
		r.must(r.b.Telemetry.ScanTraces(ctx, state.DefaultTenant, "p", "t", page, func(tr *inspect.Trace) error {
			got = append(got, string(tr.Data))
			return nil
		}))
		if !slices.Equal(got, store.Within(all, page)) {
			t.Errorf("%+v: %v", page, got)
		}
	}
}

// Each dead letter is a copy of its message, so a small request can ask for a huge record.
func TestDeadLettersThatExceedARecordAreSplitOrRefused(t *testing.T) {
	harness.SkipUnderRace(t)
	skipIfShort(t)
	const n, size = 5, 52 << 20
	r := newRig(t, func(c *engine.Config) { c.AdmitBytes = -1 })
	ctx, payload := context.Background(), make([]byte, size)
	for i := range n {
		r.pushItems([]produce.PushItem{{Queue: "q", Partition: fmt.Sprint(i), Payload: payload}})
	}
	items := r.leaseAll(n, consume.DLQ)
	ops := make([]consume.TxnOp, n)
	for i := range ops {
		ops[i].Ack = &items[i]
	}
	if out, err := r.b.Consumer.Transaction(ctx, state.DefaultTenant, nil, ops, nil, consume.Riders{}); err != nil ||
		out.Reason != reasonTooLarge {
		t.Errorf("the transaction: %+v, %v", out, err)
	}
	_, err := r.b.Consumer.Ack(ctx, state.DefaultTenant, "", items)
	if r.must(err); r.b.Telemetry.Stats().DeadLetters != n {
		t.Errorf("the ack has filed %d dead letters", r.b.Telemetry.Stats().DeadLetters)
	}
}
