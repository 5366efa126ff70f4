package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"gotest.tools/v3/assert"

	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
	"queend/test/harness"
)

// newSpreadRig returns a rig whose queue q is spread over n partitions.
func newSpreadRig(t *testing.T, n int64, change ...func(*engine.Config)) *rig {
	r := newRig(t, change...)
	r.options(func(o *state.Options) { o.SpreadPartitions = n })
	return r
}

// jobsFor returns an item of q for each transaction id. An empty id is left to the broker.
func jobsFor(part string, ids ...string) (items []produce.PushItem) {
	for _, id := range ids {
		items = append(items, produce.PushItem{Queue: "q", Partition: part, TxnID: []byte(id), Payload: []byte("1")})
	}
	return items
}

// unnamedJobs returns n items of q without a transaction id.
func unnamedJobs(part string, n int) []produce.PushItem { return jobsFor(part, make([]string, n)...) }

// hashedTo returns the partition that FL3 gives an id among n.
func hashedTo(id string, n uint64) string { return fmt.Sprint("~", xxhash.Sum64String(id)%n) }

func (r *rig) pushJobs(items ...produce.PushItem) []produce.PushResult {
	r.Helper()
	results, err := r.storeEitherWay(items)
	r.must(err)
	return results
}

// wantChoices pushes a job without an id for each name in want, and checks that they go there.
func (r *rig) wantChoices(part, want string) {
	r.Helper()
	var got []string
	for _, res := range r.pushJobs(unnamedJobs(part, len(strings.Fields(want)))...) {
		assert.Equal(r.T, res.Status, produce.PushQueued)
		got = append(got, res.Partition)
	}
	assert.Equal(r.T, strings.Join(got, " "), want)
}

// popFrom claims from one partition for a group.
func (r *rig) popFrom(group, part string) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = group, true, part })}
}

// settleJob pops the next job of a partition for a group, and acks it with a signal.
func (r *rig) settleJob(group, part, signal string) {
	r.Helper()
	p := r.popFrom(group, part)
	assert.Equal(r.T, len(p.Messages), 1)
	assert.Assert(r.T, p.ack(string(p.Messages[0].TxnID) + "=" + signal)[0].Success)
}

// from checks the partitions of the popped messages, in sorted order.
func (p *popped) from(want string) {
	p.r.Helper()
	var got []string
	for i := range p.Messages {
		got = append(got, p.Messages[i].Partition)
	}
	slices.Sort(got)
	assert.Equal(p.r.T, strings.Join(got, " "), want)
}

func TestFL1_OnlyASpreadQueueChoosesPartitions(t *testing.T) {
	r := newRig(t)
	for _, part := range []string{"", "a/~"} {
		assert.Equal(t, r.pushJobs(unnamedJobs(part, 1)...)[0].Partition, "")
	}
	r.consumeAll().from("Default a/~")
	r.options(func(o *state.Options) { o.SpreadPartitions = 10 })
	r.wantChoices("", "~0 ~1")
	r.wantChoices(state.DefaultPartition, "~2")
}

func TestFL2_EachPoolHasItsOwnPartitions(t *testing.T) {
	r := newSpreadRig(t, 10)
	r.wantChoices("a/~", "a/~0 a/~1")
	r.wantChoices("b/~", "b/~0")
	r.wantChoices("", "~0")
	r.wantChoices("a/~", "a/~2")
	for _, part := range []string{"p", "~1", "~01", "~x"} {
		assert.Equal(t, r.pushJobs(unnamedJobs(part, 1)...)[0].Partition, "")
		r.part(part)
	}
	r.wantChoices("", "~2")
}

// longestPool leaves room for one digit on the queue q.
var longestPool = strings.Repeat("x", state.MaxNameBytes-3) + "~"

func TestFL2_AnItemFailsIfANameOfItsPoolIsTooLong(t *testing.T) {
	r := newSpreadRig(t, 10)
	r.wantChoices(longestPool, longestPool+"0")
	r.options(func(o *state.Options) { o.SpreadPartitions = 11 })
	results := r.pushJobs(append(jobsFor(longestPool, "", "a"), unnamedJobs("", 1)...)...)
	for _, res := range results[:2] {
		assert.Assert(t, res.Status == produce.PushFailed && res.Partition == "" && strings.Contains(res.Error, "too long"), res)
	}
	assert.Equal(t, results[2].Partition, "~0")
	assert.Equal(t, r.transact([]consume.TxnOp{txnPush("q", longestPool, "a")}).Reason, "bad_request")
}

func TestFL2_TheDeadLetterOfATimerGetsNoNameThatIsTooLong(t *testing.T) {
	r := newSpreadRig(t, 100_000, func(c *engine.Config) { c.TimersMaxAttempts = 1 })
	op := timerOp("a", state.Second)
	op.Partition = longestPool
	r.applyTimers(op)
	r.fireAfter(state.Second)
	assert.Equal(t, r.page().Letters[0].Partition, longestPool)
}

func TestFL3_ARepeatedPushMeetsItsOriginal(t *testing.T) {
	r := newSpreadRig(t, 1000)
	results := r.pushJobs(jobsFor("", "a", "b", "a")...)
	assert.Equal(t, results[0].Partition, fmt.Sprint("~", uint64(0xd24ec4f1a98c6e5b)%1000)) // the XXH64 of "a"
	assert.Equal(t, results[1].Partition, hashedTo("b", 1000))
	r.reopen()
	for _, res := range append(r.pushJobs(jobsFor(state.DefaultPartition, "a")...), results[2]) {
		assert.Assert(t, res.Status == produce.PushDuplicate && res.ID == results[0].ID, res)
		assert.Equal(t, res.Partition, results[0].Partition)
	}
}

func TestFL4_WithoutAWindowTheIDDoesNotDecide(t *testing.T) {
	r := newSpreadRig(t, 10)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	r.pushJobs(jobsFor("", "a", "a")...)
	r.pop(10).want("a a").from("~0 ~1")
}

func TestFL4_AJobGetsTheLowestPartitionWithoutABacklog(t *testing.T) {
	for _, restart := range []bool{false, true} {
		r := newSpreadRig(t, 10)
		r.wantChoices("", "~0 ~1 ~2 ~3")
		r.popFrom("", "~0") // a leased job is still backlog
		r.settleJob("", "~3", "completed")
		r.settleJob("", "~1", "dlq")
		r.settleJob("", "~2", "retry")
		if restart {
			r.flushed()
			r.reopen()
		}
		r.wantChoices("", "~1 ~3 ~4")
	}
}

func TestFL4_TheChoiceGoesBeyondOneWordOfBits(t *testing.T) {
	r := newSpreadRig(t, 200)
	r.wantChoices("", strings.Join(series("~", 128), " "))
	r.settleJob("", "~64", "completed")
	r.settleJob("", "~63", "completed")
	r.wantChoices("", "~63 ~64 ~128")
}

func TestFL4_APurgeFreesItsPartitions(t *testing.T) {
	r := newSpreadRig(t, 10)
	r.wantChoices("", "~0 ~1 ~2")
	_, err := r.b.Admin.Purge(t.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("~1")})
	r.must(err)
	r.wantChoices("", "~1 ~3")
}

func TestFL4_EveryGroupMustHaveCompletedAPartition(t *testing.T) {
	r := newSpreadRig(t, 10)
	r.wantChoices("", "~0 ~1")
	r.settleJob("a", "~0", "completed")
	r.settleJob("a", "~1", "completed")
	r.popFrom("b", "none") // a new group, which owes both
	r.wantChoices("", "~2")
	r.settleJob("b", "~1", "completed")
	r.wantChoices("", "~1 ~3")
	r.deleteGroup("b", nil, true)
	r.wantChoices("", "~0 ~4")
}

func TestFL4_APartitionThatWasCleanedUpIsUsedAgain(t *testing.T) {
	r := newSpreadRig(t, 10, func(c *engine.Config) { c.CleanupDays = 1 })
	r.wantChoices("", "~0 ~1")
	r.settleJob("", "~0", "completed")
	_, err := r.b.Admin.Purge(t.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("~0")})
	r.must(err)
	before := r.part("~0").UUID
	for range 3 {
		r.pass(2 * state.Day)
		r.flushed()
		r.must(r.b.Maintain())
	}
	r.wantChoices("", "~0 ~2")
	assert.Assert(t, r.part("~0").UUID != before, "the partition was not cleaned up")
}

func TestFL4_ADeletedQueueLeavesNoBacklog(t *testing.T) {
	r := newSpreadRig(t, 10)
	r.wantChoices("", "~0 ~1")
	_, err := r.b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	r.must(err)
	r.options(func(o *state.Options) { o.SpreadPartitions = 10 })
	r.wantChoices("", "~0 ~1")
}

func TestFL4_BusyPartitionsTakeTurns(t *testing.T) {
	r := newSpreadRig(t, 3)
	r.wantChoices("", "~0 ~1 ~2")
	r.wantChoices("", "~0")
	r.wantChoices("", "~1 ~2 ~0")
	r.wantChoices("", "~1")
}

func TestFL4_ALargePushIsSpreadLikeASmallOne(t *testing.T) {
	harness.SkipUnderRace(t)
	const count = produce.PartItems + 500
	for _, groups := range []int{0, produce.PartWork/produce.MaxSpareTargets + 1} {
		for _, many := range []bool{false, true} {
			r := newSpreadRig(t, state.MaxSpread)
			for _, group := range series("g", groups) {
				r.popFrom(group, "none")
			}
			items := slices.Concat(jobsFor("a/~", "a"), unnamedJobs("", count), jobsFor("a/~", "a"), unnamedJobs("p", 1))
			var results []produce.PushResult
			if many {
				receipts, err := r.b.Producer.PushMany(t.Context(), state.DefaultTenant, nil, items)
				r.must(err)
				for i := range items {
					results = append(results, receipts.At(i, nil))
				}
			} else {
				results = r.pushJobs(items...)
			}
			for i, res := range results[1 : 1+count] {
				if res.Status != produce.PushQueued || res.Partition != fmt.Sprint("~", i) || res.Offset != 0 {
					t.Fatalf("%d groups, job %d: %+v", groups, i, res)
				}
			}
			repeated := results[count+1]
			assert.Assert(t, repeated.Status == produce.PushDuplicate && repeated.ID == results[0].ID, repeated)
			assert.Equal(t, repeated.Partition, "a/"+hashedTo("a", state.MaxSpread))
			assert.Equal(t, results[count+2].Partition, "")
			assert.Equal(t, r.b.Engine.State.Totals.PushRequests, uint64(1))
			r.close()
		}
	}
}

func TestFL4_OnlyThePartitionThatIsTooLargeFails(t *testing.T) {
	r := newSpreadRig(t, 2, func(c *engine.Config) { c.EntryMaxBytes = 1 << 20 })
	items := unnamedJobs("", 4)
	items[0].Payload = []byte(`"` + strings.Repeat("x", 600<<10) + `"`)
	items[2].Payload = items[0].Payload
	for i, res := range r.pushJobs(items...) {
		if i%2 == 0 {
			assert.Assert(t, res.Error == produce.ReasonTooLarge && res.Partition == "", res)
		} else {
			assert.Assert(t, res.Status == produce.PushQueued && res.Partition == "~1", res)
		}
	}
	r.wantChoices("", "~0")
}

func TestFL6_ADelayedItemGetsItsPartitionWhenItFires(t *testing.T) {
	r := newSpreadRig(t, 1000)
	items := slices.Concat(jobsFor("", "", "", "a"), unnamedJobs("a/~", 1))
	for i := range items {
		items[i].Delay = &produce.Delay{Micros: state.Second}
	}
	for _, res := range r.pushJobs(items...) {
		assert.Assert(t, res.Status == produce.PushScheduled && res.Partition == "", res)
	}
	r.wantChoices("", "~0")
	r.reopen()
	r.fireAfter(state.Second)
	r.pop(10).from("a/~0 ~0 ~1 " + strings.Join(slices.Sorted(slices.Values([]string{"~2", hashedTo("a", 1000)})), " "))
}

func TestFL6_ATimerGetsItsPartitionWhenItFires(t *testing.T) {
	r := newRig(t)
	op := timerOp("a", state.Second)
	op.Partition = ""
	r.applyTimers(op)
	r.options(func(o *state.Options) { o.SpreadPartitions = 1000 })
	r.fireAfter(state.Second)
	r.pop(10).want("a").from(hashedTo("a", 1000))
}

func TestFL6_ASpooledItemGetsItsPartitionWhenItIsDrained(t *testing.T) {
	r := newSpreadRig(t, 1000)
	r.maintenance(true)
	for _, res := range r.spoolTo("q", "", "", "a", "", "a") {
		assert.Equal(t, res.Partition, "")
	}
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.consumeAll().from("~0 ~1 " + hashedTo("a", 1000))
	r.consumeAll().from("")
}

func TestFL6_ATransactionNamesItsChoices(t *testing.T) {
	r := newSpreadRig(t, 1000)
	var got []string
	ops := []consume.TxnOp{txnPush("q", "", ""), txnPush("q", "", "a"), txnPush("q", "", ""), txnPush("q", "p", "")}
	for _, res := range r.transact(ops).Results {
		got = append(got, res.Partition)
	}
	assert.DeepEqual(t, got, []string{"~0", hashedTo("a", 1000), "~1", ""})
	assert.Equal(t, r.transact(ops).Reason, "duplicate")
	r.wantChoices("", "~2")
}

func TestFL6_AStreamCycleReportsTheChosenPartitions(t *testing.T) {
	r := newSpreadRig(t, 10)
	cycle := &stream.Cycle{Address: r.registerStream(state.DefaultTenant, "s", "h"), Pushes: unnamedJobs("", 2)}
	out := r.streamCycle(state.DefaultTenant, cycle, consume.CycleCommitted)
	for i, name := range series("~", 2) {
		assert.Equal(t, out.Pushes[i].Partition, r.part(name).UUID)
	}
}

func TestFL6_AReplayKeepsItsPartitionUnlessItNamesAnother(t *testing.T) {
	r := newRig(t)
	r.pushTo("q", state.DefaultPartition, "a", "b")
	r.pop(2).ack("a=dlq b=dlq")
	r.options(func(o *state.Options) { o.SpreadPartitions = 1000 })
	letters := r.page().Letters
	out, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, letters[0].ID, deadletter.ReplayTarget{},
		nil)
	r.must(err)
	assert.Equal(t, out.Partition, state.DefaultPartition)
	out, err = r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, letters[1].ID,
		deadletter.ReplayTarget{Partition: new("~")}, nil)
	r.must(err)
	assert.Equal(t, out.Partition, hashedTo("dlq:"+letters[1].ID.String(), 1000))
	r.pop(10).from("Default " + out.Partition)
}

func TestFL7_ANewNumberAppliesToLaterPushes(t *testing.T) {
	r := newSpreadRig(t, 3)
	r.wantChoices("", "~0 ~1 ~2")
	r.options(func(o *state.Options) { o.SpreadPartitions = 2 })
	r.wantChoices("", "~0 ~1 ~0")
	r.options(func(o *state.Options) { o.SpreadPartitions = 4 })
	r.wantChoices("", "~3")
}

func TestFL8_PerPartitionLimitsAPopOnEveryQueue(t *testing.T) {
	for _, onDisk := range []bool{false, true} {
		r := newRig(t)
		for _, part := range []string{"a", "b", "c"} {
			r.pushTo("q", part, series(part, 5)...)
		}
		if onDisk {
			r.flushed()
			r.reopen()
		}
		res := r.popReq(func(q *consume.PopRequest) { q.Batch, q.PerPartition = 5, 2 })
		assert.Equal(t, sortedIDs(res.Messages), "a0 a1 b0 b1 c0")
	}
}

func TestFL8_APopWaitsOnlyForMessagesThatItMayTake(t *testing.T) {
	r := newSpreadRig(t, 3)
	r.options(func(o *state.Options) { o.MinPopWaitTime = 1000 })
	r.pushJobs(unnamedJobs("", 12)...)
	req := parked
	req.Batch, req.AutoAck = 10, true
	waiting := r.newPoll(req)
	_, done, err := waiting.next()
	assert.Assert(t, err == nil && !done, "three jobs do not fill a batch of ten")
	r.pass(1001 * state.Millisecond)
	waiting.finish().from("~0 ~1 ~2")

	req.Partitions = 2
	res, done, err := r.newPoll(req).next()
	assert.Assert(t, err == nil && done, "the pop waits although it has all that it may take")
	assert.Equal(t, len(res.Messages), 2)
}

func TestFL9_APopTakesOneJobFromEachPartitionOfAPool(t *testing.T) {
	r := newSpreadRig(t, 3)
	r.pushJobs(append(unnamedJobs("", 6), unnamedJobs("p", 2)...)...)
	pop := func(group string, perPartition int) *popped {
		res := r.popReq(func(q *consume.PopRequest) { q.Group, q.Partitions, q.PerPartition = group, 0, perPartition })
		return &popped{r, res}
	}
	pop("a", 0).from("p p ~0 ~1 ~2")
	pop("b", 2).from("p p ~0 ~0 ~1 ~1 ~2 ~2")
	r.options(func(o *state.Options) { o.SpreadPartitions = 0 })
	pop("c", 0).from("~0 ~0")
}

func TestFL7_AJobFromBeforeTheSpreadingIsNotStoredAgain(t *testing.T) {
	for _, part := range []string{"", "acme/~"} {
		r := newRig(t)
		first := r.pushJobs(jobsFor(part, "a", "b")...)[1]
		r.options(func(o *state.Options) { o.SpreadPartitions = 10 })
		r.flushed()
		r.reopen()
		first.Status = produce.PushDuplicate
		assert.DeepEqual(t, r.pushJobs(jobsFor(part, "b")...)[0], first)
		assert.Equal(t, r.pushJobs(jobsFor("other/~", "b")...)[0].Status, produce.PushQueued)
		r.later(2 * state.Hour)
		assert.Equal(t, r.pushJobs(jobsFor(part, "b")...)[0].Status, produce.PushQueued)
	}
}
