package broker

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
)

// streamPartition is a partition id that names no partition.
const streamPartition = "7c0e0000-0000-4000-8000-000000000001"

// registerStream registers a query, resetting it if its hash changes.
func (r *rig) registerStream(tenant queend.ID, name, hash string) stream.Address {
	r.Helper()
	out, err := r.b.Streams.Register(r.Context(), tenant, stream.Registration{Name: name, Source: "q", ConfigHash: hash, Reset: true})
	r.must(err)
	return stream.Address{Query: out.ID.String(), Partition: streamPartition}
}

func (r *rig) streamCycle(tenant queend.ID, c *stream.Cycle, want consume.CycleStatus) consume.CycleOutcome {
	r.Helper()
	out, err := r.b.Streams.Cycle(r.Context(), tenant, nil, c)
	if r.must(err); out.Status != want {
		r.Fatalf("outcome %+v, want status %d", out, want)
	}
	return out
}

// upserts returns a cycle that writes n rows with values of a size.
func upserts(at stream.Address, n, size int) *stream.Cycle {
	c, value := &stream.Cycle{Address: at}, []byte(`"`+strings.Repeat("v", size)+`"`)
	for i := range n {
		c.Ops = append(c.Ops, stream.Op{Key: fmt.Sprint(i), Value: value})
	}
	return c
}

func (r *rig) streamRows(at stream.Address) (n int, err error) {
	r.Helper()
	snapshot, err := r.b.Streams.Read(r.Context(), state.DefaultTenant, stream.Read{Address: at})
	r.must(err)
	err = snapshot.Each(r.Context(), func(stream.Row) error { n++; return nil })
	return n, err
}

func TestST15_DiscardedRowsAreDeletedAfterARestart(t *testing.T) {
	t.Parallel()
	r, tenant := newRig(t), queend.ID{7}
	r.streamCycle(state.DefaultTenant, upserts(r.registerStream(state.DefaultTenant, "kept", "h"), 3, 1),
		consume.CycleCommitted)
	at := r.registerStream(tenant, "reset", "h0")
	before := r.b.KV.Stats().Rows
	for i, n := range []int{1200, 512, 0} {
		r.streamCycle(tenant, upserts(at, n, 1), consume.CycleCommitted)
		r.registerStream(tenant, "reset", fmt.Sprint("h", i+1))
	}
	r.streamCycle(tenant, upserts(at, 2, 1), consume.CycleCommitted)
	r.reopen()
	r.b.Streams.Sweep()
	if got := r.b.KV.Stats().Rows; got != before+2 {
		t.Errorf("%d rows are left, want %d", got, before+2)
	}
}

func TestST27_ACycleStaysWithinTheLimits(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.KVMaxBytes = 1 << 20 })
	at := r.registerStream(state.DefaultTenant, "n", "h")
	for n, text := range map[int]string{64: "64 MiB", 1: "QUEEN_KV_MAX_MB"} {
		if out := r.streamCycle(state.DefaultTenant, upserts(at, n, 1<<20), consume.CycleRefused); !strings.Contains(out.Error, text) {
			t.Errorf("%d MiB: %q", n, out.Error)
		}
	}
	r.streamCycle(state.DefaultTenant, upserts(at, 1, 1000), consume.CycleCommitted)
	r.streamCycle(state.DefaultTenant, &stream.Cycle{Address: at, Ops: []stream.Op{{Key: "gone"}}, Pushes: []produce.PushItem{{Queue: "out", Payload: []byte("1")}}}, consume.CycleSkipped)
	if got := r.b.Streams.Stats(); got != (stream.Stats{Committed: 1, Refused: 2, Skipped: 1}) {
		t.Errorf("%+v", got)
	}

	r.cfg.KVMaxBytes = 1
	r.reopen()
	_, err := r.b.Streams.Register(r.Context(), state.DefaultTenant, stream.Registration{Name: "new", Source: "q", ConfigHash: "h"})
	r.wantCode(err, engine.CodeStorageFull)
	r.registerStream(state.DefaultTenant, "n", "a reset makes room")
}

func TestST23_ACycleThatReadsTheDiskIsAppliedOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a", "b", "c")
	r.pushTo("out", "p", "old")
	lease := r.pop(10).LeaseID
	r.flushed()
	r.reopen()
	at := r.registerStream(state.DefaultTenant, "n", "h")
	at.Partition = r.part("p").UUID.String()
	c := upserts(at, 1, 1)
	c.Ack = &consume.CycleAck{TxnID: []byte("b"), Lease: lease.String(), DeadLetter: true}
	c.Pushes = []produce.PushItem{*txnPush("out", "p", "old").Push, *txnPush("out", "p", "new").Push, *txnPush("q", "other", "x").Push}
	pushes := r.streamCycle(state.DefaultTenant, c, consume.CycleCommitted).Pushes
	if pushes[0].Status != produce.PushDuplicate || pushes[1].Status != produce.PushQueued || pushes[1].Offset != 1 {
		t.Errorf("%+v", pushes)
	}
	if letters := r.deadLetters(); !strings.HasPrefix(letters, "b") {
		t.Errorf("dead letters: %s", letters)
	}
	r.pop(10).want("x c")
}

func TestST20_StateThatCannotBeDecryptedIsAnError(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *engine.Config) { c.EncryptionKey = bytes.Repeat([]byte{1}, 32) })
	at := r.registerStream(state.DefaultTenant, "n", "h")
	r.streamCycle(state.DefaultTenant, upserts(at, 1, 1), consume.CycleCommitted)
	if n, err := r.streamRows(at); n != 1 || err != nil {
		t.Fatalf("%d rows, %v", n, err)
	}
	r.cfg.EncryptionKey = bytes.Repeat([]byte{2}, 32)
	r.reopen()
	if n, err := r.streamRows(at); n != 0 || err == nil {
		t.Errorf("%d rows, %v", n, err)
	}
}

// shownTimes returns the createdAt of each popped message.
func (p *popped) shownTimes() (times []int64) {
	for _, m := range p.Messages {
		times = append(times, p.r.b.Engine.State.Clock.CreatedAt(m.PartitionUUID, m.Time))
	}
	return times
}

// rises reports whether each message has a later time than the one before it.
func (p *popped) rises() bool {
	times := p.shownTimes()
	return slices.IsSorted(times) && len(slices.Compact(times)) == len(p.Messages)
}

func TestST46_ARunnersBatchBeginsEarlierToStayInItsSecond(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.later(2*state.Second - r.now%state.Second - 3)
	start := r.now - state.Millisecond
	r.push("e", "d", "f", "c", "b", "a")
	r.later(state.Second)
	next := r.now
	r.push("g")
	assert.DeepEqual(t, r.popAs("streams.query", 10).want("e d f c b a g").shownTimes(),
		[]int64{start, start + 1, start + 1, start + 2, start + 3, start + 4, next})
}

func TestST46_ARunnersBatchEndsWithAFullSecondUnlessItIsRedelivered(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	items := make([]produce.PushItem, 1200)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", TxnID: fmt.Append(nil, i), Payload: []byte("1")}
		produce.SetID(&items[i], queend.ID{0: ^byte(i >> 8), 1: ^byte(i)})
	}
	r.pushItems(items)
	for _, want := range []int{1000, 1200} {
		p := r.popAs("streams.query", 2000)
		assert.Equal(t, len(p.Messages), want)
		assert.Assert(t, p.rises())
		r.pass(1000 * state.Second)
	}
}

func TestST46_ARunnersBatchKeepsItsOrderAcrossAClockStep(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]int64{"forward": state.Hour, "back": -state.Hour} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			stored := r.now
			r.push("l", "k")
			r.later(600 * state.Second)
			r.push("j", "i", "h", "g", "f", "e", "d", "c")
			e := r.b.Engine
			e.Config.Wall = func() int64 { return e.Config.Now() + e.Clock.Lead() + step }
			r.must(e.Clock.Follow())
			r.push("b", "a")
			r.popAs("streams.query", 20) // a first delivery may end at the step
			r.pass(1000 * state.Second)
			p := r.popAs("streams.query", 20).want("l k j i h g f e d c b a")
			assert.Assert(t, p.rises(), p.shownTimes())
			assert.Assert(t, p.shownTimes()[1]-stored < state.Millisecond, p.shownTimes())
		})
	}
}

func (p *popped) ackLast() {
	assert.Assert(p.r, p.ack(string(p.Messages[len(p.Messages)-1].TxnID) + "=completed")[0].Success)
}

// ackInCycle acks the last message of a group's batch as a runner does.
func (p *popped) ackInCycle(at stream.Address, group string) {
	last := p.Messages[len(p.Messages)-1]
	at.Partition = last.PartitionUUID.String()
	cycle := &stream.Cycle{Address: at, Group: group, Ack: &consume.CycleAck{TxnID: last.TxnID}}
	p.r.streamCycle(state.DefaultTenant, cycle, consume.CycleCommitted)
}

func TestST46_ANamedGroupMayBeARunnersUntilItAcksOutsideACycle(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("h", "g", "f", "e", "d", "c", "b", "a")
	r.registerStream(queend.ID{7}, "foreign", "h")
	assert.Assert(t, !r.popAs("beside another tenant", 2).rises())

	at := r.registerStream(state.DefaultTenant, "query", "h")
	assert.Assert(t, !r.popAs("", 2).rises())
	for range 2 { // a restart forgets which groups have acked outside a cycle
		for _, group := range []string{"old", "new"} { // the old runner's ack says nothing about the new one
			p := r.popAs(group, 2)
			assert.Assert(t, p.rises(), group)
			p.ackInCycle(at, group)
		}
		first := r.popAs("plain", 2)
		assert.Assert(t, first.rises())
		first.ackLast()
		second := r.popAs("plain", 2)
		assert.Assert(t, !second.rises())
		second.ackLast()
		assert.Assert(t, r.popAs("new", 2).rises())
		r.pass(1000 * state.Second)
		r.reopen()
	}
}

func TestST46_AnOperatorsAckOrAReleaseShowsNoOtherConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("d", "c", "b", "a")
	at := r.registerStream(state.DefaultTenant, "query", "h")
	r.popAs("old", 1).ackInCycle(at, "old") // until an ack, every group counts as a runner's
	r.popAs("own", 3).ack("d=retry")
	assert.Assert(t, r.popAs("own", 3).want("d c b").rises())
	assert.Assert(t, r.leaseless("own", "b=completed")[0].Success)
	r.push("9")
	assert.Assert(t, r.popAs("own", 3).want("a 9").rises())
}

func TestST46_ARunnerMayTakeOverTheGroupOfAnotherConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("f", "e", "d", "c", "b", "a")
	at := r.registerStream(state.DefaultTenant, "query", "h")
	for _, group := range []string{"taken", "plain"} {
		r.popAs(group, 2).ackLast()
	}
	p := r.popAs("taken", 2)
	assert.Assert(t, p.rises())
	r.pass(1000 * state.Second) // an ack needs no lease
	p.ackInCycle(at, "taken")
	assert.Assert(t, r.popAs("taken", 2).want("b a").rises())
	assert.Assert(t, !r.popAs("plain", 2).want("d c").rises())
}

func TestST46_ATakeoverOfAGroupSurvivesRestarts(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("h", "g", "f", "e", "d", "c", "b", "a")
	at := r.registerStream(state.DefaultTenant, "query", "h")
	for range 2 { // before and after the runner's first ack
		r.reopen()
		r.popAs("taken", 2).ackLast() // the other consumer still runs
		p := r.popAs("taken", 2)
		assert.Assert(t, p.rises())
		p.ackInCycle(at, "taken")
	}
	r.reopen()
	r.popAs("plain", 2).ackLast()
	assert.Assert(t, !r.popAs("plain", 2).want("f e").rises())
}

func TestST46_ARestartKeepsTheGroupOfAnAckOutsideTheSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("d", "c", "b", "a")
	elsewhere := stream.Registration{Name: "query", Source: "other", ConfigHash: "h"}
	registered, err := r.b.Streams.Register(r.Context(), state.DefaultTenant, elsewhere)
	r.must(err)
	r.popAs("own", 2).ackInCycle(stream.Address{Query: registered.ID.String()}, "own")
	r.reopen()
	assert.Assert(t, r.popAs("own", 2).want("b a").rises())
}

func TestST46_ARegistrationKeepsTheGroupOfTheLastAck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("d", "c", "b", "a")
	at := r.registerStream(state.DefaultTenant, "query", "h")
	r.popAs("", 2).ackInCycle(at, state.QueueMode)
	r.registerStream(state.DefaultTenant, "query", "h") // a second instance of the runner starts
	r.reopen()
	assert.Assert(t, r.popAs("", 2).want("b a").rises())
}

func TestST46_ARetiredQueryForgetsTheGroupOfItsLastAck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("d", "c", "b", "a")
	r.popAs("", 2).ackInCycle(r.registerStream(state.DefaultTenant, "query", "h"), state.QueueMode)
	retired := stream.Registration{Name: "query", Source: "unused", ConfigHash: "retired", Reset: true}
	_, err := r.b.Streams.Register(r.Context(), state.DefaultTenant, retired)
	r.must(err)
	r.reopen()
	assert.Assert(t, !r.popAs("", 2).want("b a").rises())
}

func TestST46_AQueryIsStoredAgainOnlyByAnAckThatSaysSomethingNew(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("b", "a")
	at := r.registerStream(state.DefaultTenant, "query", "h")
	storedAfterAck := func(group string) (row state.Row) {
		r.popAs(group, 1).ackInCycle(at, group)
		key := state.Key{Tenant: state.DefaultTenant, Space: "\x00queries", Name: at.Query}
		r.b.Engine.Locked(func() { row, _ = r.b.Engine.State.Rows.Get(key) })
		return row
	}
	first := storedAfterAck("own")
	const stored = `"lastAck":{"queue":"q","group":"own"},"hasAcked":true}`
	assert.Assert(t, strings.HasSuffix(first.Value, stored), first.Value)
	assert.Equal(t, storedAfterAck("own").Version, first.Version)
	assert.Assert(t, storedAfterAck("other").Version > first.Version)
	r.registerStream(state.DefaultTenant, "query", "h")
	assert.Assert(t, strings.HasSuffix(storedAfterAck("other").Value, `"hasAcked":true}`))
}

func TestST46_AQueueIsASourceUntilItsLastQueryHasMoved(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("c", "b", "a")
	names := []string{"first", "second"}
	for _, name := range slices.Concat(names, names) {
		r.registerStream(state.DefaultTenant, name, "h")
	}
	for _, name := range names {
		assert.Assert(t, r.popAs("before "+name, 3).want("c b a").rises())
		moved := stream.Registration{Name: name, Source: "other", ConfigHash: "h"}
		_, err := r.b.Streams.Register(r.Context(), state.DefaultTenant, moved)
		r.must(err)
	}
	assert.Assert(t, !r.popAs("afterwards", 3).want("c b a").rises())
}
