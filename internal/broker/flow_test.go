package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

var ofQueueMode = admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q"}

// newFlowRig returns a rig whose default group has a policy on q, with keys that end at a slash.
func newFlowRig(t *testing.T, policy state.FlowPolicy) *rig {
	t.Parallel()
	r := newRig(t)
	r.options(func(o *state.Options) { o.LeaseTime = 60 })
	r.setFlow(policy)
	return r
}

func (r *rig) setFlow(policy state.FlowPolicy) {
	r.Helper()
	policy.KeySeparator = "/"
	_, err := r.b.Admin.SetFlow(context.Background(), ofQueueMode, policy)
	r.must(err)
}

func (r *rig) overrideKey(key string, limits state.KeyLimits) {
	r.Helper()
	_, err := r.b.Admin.OverrideKey(context.Background(), ofQueueMode, key, limits)
	r.must(err)
}

func (r *rig) pauseKey(key string, seconds int64) {
	r.Helper()
	_, err := r.b.Admin.PauseKey(context.Background(), ofQueueMode, key, seconds)
	r.must(err)
}

// pushKey pushes to n partitions of a key one message each, whose id is the key.
func (r *rig) pushKey(key string, n int) {
	r.Helper()
	for i := range n {
		r.pushTo("q", fmt.Sprint(key, "/", i), key)
	}
}

// flowKeys lists the keys as "name ready leased heldBy".
func (r *rig) flowKeys() string {
	r.Helper()
	keys, _, err := r.b.Admin.FlowKeys(context.Background(), ofQueueMode, nil, 100)
	r.must(err)
	var rows []string
	for _, k := range keys {
		rows = append(rows, strings.TrimSpace(fmt.Sprint(k.Name, " ", k.Ready, " ", k.Leased, " ", k.HeldBy)))
	}
	return strings.Join(rows, ", ")
}

func (p *popped) limited() {
	p.r.Helper()
	assert.Equal(p.r.T, p.want("").Empty, consume.EmptyLimited)
}

// parkedPoll is a long poll whose wake-ups the test counts.
type parkedPoll struct {
	r     *rig
	poll  *consume.Poll
	woken int
}

func (r *rig) parkPoll(change ...func(*consume.PopRequest)) *parkedPoll {
	r.Helper()
	p := &parkedPoll{r: r}
	req := &consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: "q", Batch: 1, Mode: "all", Wait: true, TimeoutMS: 50_000,
	}
	for _, f := range change {
		f(req)
	}
	var err error
	p.poll, err = r.b.Consumer.BeginPoll(req, func() { p.woken++ })
	r.must(err)
	assert.Assert(r.T, p.attempt() == nil, "the poll has not parked")
	return p
}

func (p *parkedPoll) attempt() *consume.PopResult {
	p.r.Helper()
	res, _, err := p.r.b.Consumer.PollInBatch(new(consume.Batch), p.poll)
	p.r.must(err)
	return res
}

// gets checks that the poll was woken once, and claims.
func (p *parkedPoll) gets(ids string) *popped {
	p.r.Helper()
	assert.Equal(p.r.T, p.woken, 1, "wake-ups")
	res := p.attempt()
	assert.Assert(p.r.T, res != nil, "the poll was woken in vain")
	return (&popped{p.r, res}).want(ids)
}

func TestFL12_ABadPolicyChangesNothing(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Concurrency: 7})
	ctx := context.Background()
	refused := func(code engine.ErrorCode, text string, err error) {
		t.Helper()
		refusal, ok := errors.AsType[*engine.Refusal](err)
		assert.Assert(t, ok && refusal.Code == code && strings.Contains(refusal.Text, text), "%v", err)
	}
	for text, policy := range map[string]state.FlowPolicy{
		"keySeparator":            {KeySeparator: "123456789"},
		"concurrency":             {Concurrency: state.Lifted},
		"rate.messages is":        {Rate: state.FlowRate{Burst: 1}},
		"perKey.rate.perSeconds":  {PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1, PerSeconds: 3601}}},
		"perKey.weight must be b": {PerKey: state.KeyLimits{Weight: 1001}},
	} {
		_, err := r.b.Admin.SetFlow(ctx, ofQueueMode, policy)
		refused(engine.CodeBadRequest, text, err)
	}
	_, err := r.b.Admin.PauseKey(ctx, ofQueueMode, "a/1", 1)
	refused(engine.CodeBadRequest, "keySeparator", err)
	_, err = r.b.Admin.PauseKey(ctx, admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "other"}, "a", 1)
	refused(engine.CodeNoFlowPolicy, "other", err)
	_, err = r.b.Admin.SetFlow(ctx, admin.FlowTarget{Tenant: state.DefaultTenant, Queue: "none"}, state.FlowPolicy{})
	refused(engine.CodeNotFound, "none", err)
	status, err := r.b.Admin.Flow(ctx, ofQueueMode)
	r.must(err)
	assert.Assert(t, status.Policy.Concurrency == 7 && !status.Registered, "%+v", status)
}

func TestFL12_APolicyHasAtMostAHundredThousandKeys(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	paused := func(keys ...string) admin.Import {
		in := admin.Import{Tenant: state.DefaultTenant, Queue: "q"}
		for _, key := range keys {
			in.FlowKeys = append(in.FlowKeys, admin.ImportFlowKey{Key: key, Paused: true})
		}
		return in
	}
	r.imports(paused(series("k", 99_999)...))
	_, err := r.b.Admin.Import(t.Context(), paused("x", "y"))
	r.wantCode(err, engine.CodeTooManyOverrides)
	r.pauseKey("last", 0)
	_, err = r.b.Admin.PauseKey(t.Context(), ofQueueMode, "x", 0)
	r.wantCode(err, engine.CodeTooManyOverrides)
	_, err = r.b.Admin.OverrideKey(t.Context(), ofQueueMode, "x", state.KeyLimits{Weight: 2})
	r.wantCode(err, engine.CodeTooManyOverrides)

	r.overrideKey("last", state.KeyLimits{Weight: 2}) // it counts already
	_, err = r.b.Admin.ResumeKey(t.Context(), ofQueueMode, "k0")
	r.must(err)
	r.imports(paused("x"))
}

func TestFL14_APolicyIsInEveryCheckpointUntilItsGroupIsDeleted(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	for i := range 3000 { // so that the later checkpoints are deltas
		r.pushTo("other", fmt.Sprint(i), "m")
	}
	r.cfg.CheckpointBytes = 1 << 20
	r.pauseKey("a", 0)
	r.pauseKey("b", 0)
	r.reopen()
	_, err := r.b.Admin.ResumeKey(context.Background(), ofQueueMode, "a")
	r.must(err)
	r.reopen()
	assert.Equal(t, r.flowKeys(), "b 0 0 key_paused")
	_, existed, err := r.b.Admin.DeleteGroup(context.Background(), state.DefaultTenant, "", nil, true)
	assert.Assert(t, existed && err == nil, err)
	r.reopen()
	chains := r.b.Store.Checkpointer.Chains()
	assert.Assert(t, len(chains[len(chains)-1].Files) > 1, "the last checkpoint is no delta")
	r.pushKey("b", 1)
	r.pop(1).want("b")
}

func TestFL15_AChangeWakesWaitingPopsAndCountsEarlierLeases(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	_, err := r.b.Admin.DeleteFlow(context.Background(), ofQueueMode)
	r.must(err)
	r.pushKey("a", 4)
	r.pop(1).want("a")
	r.setFlow(state.FlowPolicy{PerKey: state.KeyLimits{Concurrency: 1}})
	poll := r.parkPoll()
	r.setFlow(state.FlowPolicy{PerKey: state.KeyLimits{Concurrency: 2}})
	poll.gets("a")
	poll = r.parkPoll()
	r.overrideKey("a", state.KeyLimits{Concurrency: 3})
	poll.gets("a")
	poll = r.parkPoll()
	_, err = r.b.Admin.DeleteFlow(context.Background(), ofQueueMode)
	r.must(err)
	poll.gets("a")
}

func TestFL17_SharesFollowTheWeights(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	r.overrideKey("a", state.KeyLimits{Weight: 3})
	r.pushKey("a", 100)
	for i := range 20 {
		r.pushTo("q", fmt.Sprint("b/", i), "b1", "b2", "b3", "b4", "b5")
	}
	var got [2]int
	for range 80 {
		for _, m := range r.popReq(func(q *consume.PopRequest) { q.Partitions = 1 }).Messages {
			got[m.Partition[0]-'a']++
		}
		assert.Assert(t, got[0]/3-got[1] <= 1 && got[1]-got[0]/3 <= 6, "%v", got)
	}
}

func TestFL18_ASmallKeyIsServedAtOnceAndNewKeysStarveNobody(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	r.pushKey("big", 2000)
	r.pop(3).want("big big big")
	r.pushKey("small", 1)
	r.pop(3).want("big small big")
	big := 0
	for i := range 100 {
		r.pushKey(fmt.Sprint("new", i), 1)
		if string(r.pop(1).Messages[0].TxnID) == "big" {
			big++
		}
	}
	assert.Assert(t, big >= 10, "the large key was served %d times", big)
}

func TestFL20_ConcurrencyCountsLiveLeasesAcrossARestart(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Concurrency: 3, PerKey: state.KeyLimits{Concurrency: 2}})
	r.pushKey("a", 5)
	first := r.pop(10).want("a a")
	r.pushKey("b", 5)
	r.pop(10).want("b")
	r.reopen()
	r.pop(10).limited()
	assert.Equal(t, r.flowKeys(), "a 3 2 concurrency_limited, b 4 1 concurrency_limited")
	first.ack("a=completed")
	assert.Equal(t, len(r.pop(10).Messages), 1)
	r.pass(61 * state.Second)
	assert.Equal(t, len(r.pop(10).Messages), 3)
}

func TestFL21_APopWithAutoAckNeedsNoPlace(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Concurrency: 1, PerKey: state.KeyLimits{Concurrency: 1}})
	r.pushKey("a", 1)
	r.pop(1).want("a")
	leasing, auto := r.parkPoll(), r.parkPoll(func(q *consume.PopRequest) { q.AutoAck = true })
	r.pushTo("q", "a/1", "next")
	auto.gets("next")
	assert.Equal(t, leasing.woken, 0)
}

func TestFL23_AClaimThatIsUndoneReturnsItsTokens(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Rate: state.FlowRate{Messages: 2, PerSeconds: 3600, Burst: 2}})
	r.pushTo("q", "a/1", "x", "y", "z")
	r.b.Consumer.GiveBack(context.Background(), r.pop(10).want("x y").PopResult)
	r.pass(state.Second)
	r.pop(10).want("x y").ack("y=completed")
	r.pop(10).limited()
}

// Deliveries are compared with the bound over every period, while pops read from disk and the broker restarts.
func TestFL24_NoPeriodHasMoreThanTheRateAllows(t *testing.T) {
	group, perKey := state.FlowRate{Messages: 50, PerSeconds: 1, Burst: 10}, state.FlowRate{
		Messages: 60, PerSeconds: 3, Burst: 4,
	}
	r := newFlowRig(t, state.FlowPolicy{Rate: group, PerKey: state.KeyLimits{Rate: perKey}})
	random := rand.New(rand.NewPCG(1, 2))
	times, began := map[string][]int64{}, r.now
	for step := range 600 {
		for i := range 3 {
			r.pushTo("q", fmt.Sprint(random.IntN(4), "/", random.IntN(3)), fmt.Sprint(step, "-", i))
		}
		r.pass(random.Int64N(60 * state.Millisecond))
		if step%20 == 0 {
			r.flushed()
		}
		if step%200 == 199 {
			r.reopen()
		}
		for _, m := range r.popReq(func(q *consume.PopRequest) { q.AutoAck = true }).Messages {
			times["group"], times[m.Partition[:1]] = append(times["group"], r.now), append(times[m.Partition[:1]], r.now)
		}
	}
	for name, at := range times {
		rate := perKey
		if name == "group" {
			rate = group
		}
		for i := range at {
			for j := i; j < len(at); j++ {
				if most := rate.Burst + (at[j]-at[i]+state.Millisecond)*rate.Messages/rate.PerSeconds/state.Second; int64(j-i+1) > most {
					t.Fatalf("%s got %d messages in %d us", name, j-i+1, at[j]-at[i])
				}
			}
		}
	}
	possible := (r.now - began) * group.Messages / state.Second
	assert.Assert(t, int64(len(times["group"])) > possible*95/100, "%d of %d", len(times["group"]), possible)
}

func TestFL25_BucketsAreFullWhenNewAndEmptyAfterARestart(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1, Burst: 3}}})
	r.pushKey("a", 10)
	r.pop(2).want("a a")
	r.setFlow(state.FlowPolicy{PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1, Burst: 5}}})
	r.pop(10).want("a")
	r.pass(10 * state.Second)
	r.reopen()
	r.pop(10).limited()
	r.pass(2*state.Second + state.Millisecond)
	r.pop(10).want("a a")
}

func TestFL28_ATokenOrAPlaceWakesOnePop(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Concurrency: 2, PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1}}})
	r.pushKey("a", 5)
	held := r.pop(10).want("a")
	first, pinned := r.parkPoll(), r.parkPoll(func(q *consume.PopRequest) { q.Pinned, q.Partition = true, "a/4" })
	r.pass(state.Second + state.Millisecond)
	first.gets("a")
	r.pass(2 * state.Second)
	assert.Equal(t, pinned.woken, 0, "it has a token, but no place")
	held.ack("a=completed")
	pinned.gets("a")
}

func TestFL31_APauseIsNeverShortenedAndHoldsNoOtherKey(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{})
	r.pauseKey("a", 10)
	r.pauseKey("a", 1)
	r.pushKey("a", 3)
	r.pushKey("b", 1)
	r.pop(10).want("b")
	poll := r.parkPoll()
	r.pass(9 * state.Second)
	assert.Equal(t, poll.woken, 0)
	r.pass(2 * state.Second)
	poll.gets("a")
}

func TestFL32_AnIdleKeyTakesNoMemory(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{PerKey: state.KeyLimits{Rate: state.FlowRate{Messages: 1, PerSeconds: 5}}})
	r.pauseKey("b", 3)
	r.pushKey("a", 1)
	r.pop(1).want("a").ack("a=completed")
	assert.Equal(t, r.flowKeys(), "a 0 0 rate_limited, b 0 0 key_paused")
	r.pass(7 * state.Second)
	r.must(r.b.Maintain())
	assert.Equal(t, r.flowKeys(), "")
}

func TestFL25_APauseOfAnotherKeyDoesNotPostponeANewRate(t *testing.T) {
	slow, fast := state.FlowRate{Messages: 1, PerSeconds: 3600}, state.FlowRate{Messages: 1, PerSeconds: 10}
	r := newFlowRig(t, state.FlowPolicy{Rate: slow, PerKey: state.KeyLimits{Rate: slow}})
	r.pushKey("a", 2)
	r.pop(10).want("a")
	r.setFlow(state.FlowPolicy{Rate: fast, PerKey: state.KeyLimits{Rate: fast}})
	r.pass(11 * state.Second)
	r.pauseKey("b", 1)
	r.pop(10).want("a")
}

func TestFL28_ATokenWakesAPopOfANewLeader(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Rate: state.FlowRate{Messages: 1}})
	r.pop(1).want("")
	r.pushKey("a", 1)
	r.b.Engine.Locked(r.b.delivery.EmptyBuckets)
	poll := r.parkPoll()
	r.pass(state.Second + state.Millisecond)
	poll.gets("a")
}

func TestFL28_APopThatFillsItsBatchPassesATokenOn(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Rate: state.FlowRate{Messages: 1}})
	r.options(func(o *state.Options) { o.MinPopWaitTime = 30_000 })
	r.pushKey("a", 2)
	r.pop(1).want("a")
	filling := r.parkPoll(func(q *consume.PopRequest) { q.Batch, q.Partitions = 100, 64 })
	single := r.parkPoll()
	r.pass(state.Second + state.Millisecond)
	assert.Assert(t, filling.woken == 1 && filling.attempt() == nil)
	single.gets("a")
}

func TestFL28_PopsOfOnePartitionAreWokenByKey(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{PerKey: state.KeyLimits{Concurrency: 1}})
	pinned := func(part string, autoAck bool) *parkedPoll {
		return r.parkPoll(func(q *consume.PopRequest) { q.Pinned, q.Partition, q.AutoAck = true, part, autoAck })
	}
	r.pauseKey("a", 5)
	r.pushKey("a", 3)
	for range 50 { // these leave stale entries, which must not hide the others
		pinned("a/0", false).poll.Leave()
	}
	first, second, placeless, other := pinned("a/0", false), pinned("a/1", false), pinned("a/2", true), pinned("b/0", false)
	r.pushKey("b", 1)
	other.gets("b")
	assert.Equal(t, first.woken+second.woken+placeless.woken, 0)
	r.pass(6 * state.Second)
	held := first.gets("a")
	placeless.gets("a")
	assert.Equal(t, second.woken, 0)
	held.ack("a=completed")
	second.gets("a")
}

func TestR52_PopsThatFillTheirBatchesDoNotWakeEachOtherForever(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.options(func(o *state.Options) { o.MinPopWaitTime = 30_000 })
	r.push("a")
	batchOf := func(n int) *parkedPoll { return r.parkPoll(func(q *consume.PopRequest) { q.Batch = n }) }
	older, younger := batchOf(100), batchOf(100)
	small := batchOf(3)
	r.push("b")
	for _, poll := range []*parkedPoll{older, younger, small} {
		assert.Assert(t, poll.woken == 1 && poll.attempt() == nil)
		poll.woken = 0
	}
	assert.Equal(t, older.woken+younger.woken+small.woken, 0)
	r.push("c")
	assert.Assert(t, older.attempt() == nil && younger.attempt() == nil)
	small.gets("a b c")
}

func TestFL25_ALowerRateKeepsTheTokensOfABucketThatFilledAfterARestart(t *testing.T) {
	r := newFlowRig(t, state.FlowPolicy{Rate: state.FlowRate{Messages: 2}})
	r.pushKey("a", 3)
	r.reopen()
	r.pass(state.Minute)
	r.setFlow(state.FlowPolicy{Rate: state.FlowRate{Messages: 1, PerSeconds: 3600, Burst: 5}})
	r.pop(9).want("a a")
}
