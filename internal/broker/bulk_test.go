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
	"queend/internal/inspect/telemetry"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/grouping"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/store/scan"
	"queend/test/harness"
)

func itemsWithIDs(n int, id func(i int) string) []PushItem {
	items := make([]PushItem, n)
	for i := range items {
		items[i] = PushItem{Queue: "q", Partition: "p", TxnID: []byte(id(i)), Payload: fmt.Append(nil, i)}
	}
	return items
}

func (r *rig) pushItems(items []PushItem) []PushResult {
	r.Helper()
	results, err := r.b.Push(context.Background(), DefaultTenant, nil, items)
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
		for left := grouping.By(len(keys), func(i int) int { return keys[i] }); len(left.Order) > 0; {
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
	known := map[string]PushResult{}
	next, lastID := queend.Offset(0), ""
	for round := range 3 { // the ids of the first round are on the disk, those of the second in the tail
		items := itemsWithIDs(2*state.IndexStep, func(int) string {
			if random.IntN(4) == 0 {
				return ""
			}
			return fmt.Sprint(random.IntN(8 * state.IndexStep))
		})
		before := r.b.engine.Log.Last()
		for i, res := range r.pushItems(items) {
			first, repeated := known[string(items[i].TxnID)]
			switch {
			case repeated && (res.Status != PushDuplicate || res.ID != first.ID || res.Offset != first.Offset):
				t.Fatalf("round %d, item %d: %+v, want a duplicate of %+v", round, i, res, first)
			case !repeated && (res.Status != PushQueued || res.Offset != next || res.ID.String() <= lastID):
				t.Fatalf("round %d, item %d: %+v, want offset %d and an id above %s", round, i, res, next, lastID)
			case !repeated:
				known[string(res.TxnID)], next, lastID = res, next+1, res.ID.String()
			}
		}
		if records := r.b.engine.Log.Last() - before; records != 1 {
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
	r.b.engine.Config.EntryMaxBytes = 2 * produce.PartItems * produce.MessageOverhead
	r.push("old")
	items := itemsWithIDs(3*produce.PartItems, func(i int) string { return []string{"", "old", "again", fmt.Sprint(i)}[min(i%100, 3)] })
	for i, res := range r.pushItems(items) {
		if old := i%100 == 1; old && res.Status != PushDuplicate || !old && (res.Error != produce.ReasonTooLarge || !res.ID.IsZero() || len(res.TxnID) == 0) {
			t.Fatalf("item %d: %+v", i, res)
		}
	}
	r.pop(10).want("old")
}

func TestStagedPushesToOnePartitionDoNotMix(t *testing.T) {
	const pushers, n = 4, 2*produce.PartItems + 1
	r := newRig(t)
	results := make([][]PushResult, pushers)
	var all sync.WaitGroup
	for k := range pushers {
		all.Go(func() {
			var err error
			items := itemsWithIDs(n, func(i int) string { return fmt.Sprint(min(i, 1)*k, "-", i) }) // they share the first id
			if results[k], err = r.b.Push(context.Background(), DefaultTenant, nil, items); err != nil {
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
	ops := make([]TxnOp, len(items))
	for i := range ops {
		ops[i].Push = &items[i]
	}
	_, err := r.b.Transaction(context.Background(), DefaultTenant, nil, ops, nil)
	r.must(err)
	if !r.b.engine.State.IndexPending() {
		t.Fatal("the ids were indexed within the record")
	}
	if res := r.pushItems(items[state.IndexStep:])[0]; res.Status != PushDuplicate || res.Offset != state.IndexStep {
		t.Errorf("%+v, want a duplicate", res)
	}
}

func TestAPushToManyPartitionsWithManyGroupsTakesSeveralRecords(t *testing.T) {
	const partitions = 1000
	r := newRig(t)
	for g := range produce.PartWork/partitions + 1 {
		r.popReq(func(q *PopRequest) { q.Group = fmt.Sprint("g", g) })
	}
	before := r.b.engine.Log.Last()
	r.pushWide(partitions)
	if records := r.b.engine.Log.Last() - before; records < partitions/produce.MaxSpareTargets || r.b.Stats().Partitions != partitions {
		t.Errorf("%d records made %d partitions", records, r.b.Stats().Partitions)
	}
}

func TestALargeAckIsSettledInPartsAndAnsweredInOrder(t *testing.T) {
	const n = produce.PartItems + 1
	r := newRig(t)
	r.pushWide(n)
	items := r.leaseAll(n, Completed)
	items = append(items, AckItem{Refused: "no"}, AckItem{Partition: "what", DelayMS: -1})
	before := r.b.engine.Log.Last()
	results, err := r.b.Ack(context.Background(), DefaultTenant, "", items)
	r.must(err)
	if i := slices.IndexFunc(results, func(res AckResult) bool { return !res.Success || !res.LeaseReleased }); i != n || results[n].Error != "no" || results[n+1].Error != "malformed partitionId" {
		t.Errorf("result %d: %+v", i, results[i:])
	}
	if records := r.b.engine.Log.Last() - before; records < n/consume.PartPartitions || r.b.engine.State.Totals.AckRequests != 1 {
		t.Errorf("%d records count as %d requests", records, r.b.engine.State.Totals.AckRequests)
	}
}

// leaseAll pops n messages and returns acks for them.
func (r *rig) leaseAll(n int, signal Signal) (items []AckItem) {
	for len(items) < n {
		res := r.popReq(func(q *PopRequest) { q.Partitions, q.Batch = consume.MaxPopPartitions, n })
		if len(res.Messages) == 0 {
			r.Fatalf("%d messages were leased, want %d", len(items), n)
		}
		for _, m := range res.Messages {
			items = append(items, AckItem{TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: signal, DelayMS: -1})
		}
	}
	return items
}

func TestOneLongErrorIsNotCopiedWholeIntoEveryDeadLetter(t *testing.T) {
	const n = 300 // copies of it would be more than a record can hold
	r := newRig(t)
	r.pushItems(itemsWithIDs(n, func(int) string { return "" }))
	items := r.leaseAll(n, DLQ)
	items[0].Error = strings.Repeat("e", 1<<20)
	_, err := r.b.Ack(context.Background(), DefaultTenant, "", items)
	r.must(err)
	for offset, want := range map[int]int{0: consume.SharedErrorBytes / n, n - 1: 1 << 20} {
		if got := len(r.page(func(q *DeadLetterQuery) { q.Offset, q.Limit = offset, 1 }).Letters[0].Error); got != want {
			t.Errorf("dead letter %d has an error of %d bytes, want %d", offset, got, want)
		}
	}
}

func TestAPopLooksPastMoreStaleEntriesThanOneHoldExamines(t *testing.T) {
	const n = 2*consume.MaxExamined + 1
	r := newRig(t)
	r.pushWide(n)
	r.pop(1)
	_, err := r.b.SeekQueue(context.Background(), DefaultTenant, "", "q", SeekTarget{ToEnd: true})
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
			some := r.popReq(func(q *PopRequest) { q.Group, q.Mode, q.Batch, q.AutoAck = where, "all", n, true }).Messages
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
	r.options(func(o *Options) { o.RedeliveryDelayMS = 3_600_000 })
	r.pushWide(n)
	_, err := r.b.Ack(ctx, DefaultTenant, "", r.leaseAll(n, Failed))
	r.must(err)
	r.pop(1).want("")
	before := r.b.engine.Log.Last()
	_, err = r.b.Configure(ctx, Configure{Tenant: DefaultTenant, Queue: "q"})
	r.must(err)
	if records := r.b.engine.Log.Last() - before; records < 2 {
		t.Errorf("%d records", records)
	}
	r.reopen()
	r.leaseAll(n, Completed)
}

func TestPagesOfTracesFollowEachOther(t *testing.T) {
	const n = 3*telemetry.TraceSearchStep + 1
	r, ctx := newRig(t), context.Background()
	var all []string
	for i := range n {
		all = append(all, fmt.Sprint(i))
		_, err := r.b.RecordTrace(ctx, DefaultTenant, TraceEntry{PartitionID: "p", TxnID: "t", Data: []byte(all[i])})
		if r.must(err); i == n/2 {
			r.flushed()
		}
	}
	for _, page := range []Page{{}, {Limit: 1}, {Offset: 3, Limit: 20}, {Offset: 2 * telemetry.TraceSearchStep}, {Offset: n, Limit: 5}} {
		var got []string
		r.must(r.b.ScanTraces(ctx, DefaultTenant, "p", "t", page, func(tr *Trace) error {
			got = append(got, string(tr.Data))
			return nil
		}))
		if !slices.Equal(got, scan.Within(all, page)) {
			t.Errorf("%+v: %v", page, got)
		}
	}
}

// Each dead letter is a copy of its message, so a small request can ask for a huge record.
func TestDeadLettersThatExceedARecordAreSplitOrRefused(t *testing.T) {
	harness.SkipUnderRace(t)
	skipIfShort(t)
	const n, size = 5, 52 << 20
	r := newRig(t, func(c *Config) { c.AdmitBytes = -1 })
	ctx, payload := context.Background(), make([]byte, size)
	for i := range n {
		r.pushItems([]PushItem{{Queue: "q", Partition: fmt.Sprint(i), Payload: payload}})
	}
	items := r.leaseAll(n, DLQ)
	ops := make([]TxnOp, n)
	for i := range ops {
		ops[i].Ack = &items[i]
	}
	if out, err := r.b.Transaction(ctx, DefaultTenant, nil, ops, nil); err != nil || out.Reason != reasonTooLarge {
		t.Errorf("the transaction: %+v, %v", out, err)
	}
	_, err := r.b.Ack(ctx, DefaultTenant, "", items)
	if r.must(err); r.b.Stats().DeadLetters != n {
		t.Errorf("the ack has filed %d dead letters", r.b.Stats().DeadLetters)
	}
}
