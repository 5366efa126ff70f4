package broker

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
	"gotest.tools/v3/poll"

	"queend/internal/backup/fsck"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// timerOp schedules the message key into partition p of queue q.
func timerOp(key string, delay int64) timer.Op {
	return timer.Op{Queue: "q", Partition: "p", Key: key, TxnID: []byte(key), Delay: delay, Payload: []byte(`"` + key + `"`)}
}

func (r *rig) applyTimers(ops ...timer.Op) []timer.Result {
	r.Helper()
	results, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, nil, ops)
	r.must(err)
	return results
}

// fireAfter advances the clock and fires the timers that are due. It adds a millisecond, because the
// timestamps of records run a little ahead of a clock that stands.
func (r *rig) fireAfter(d int64) {
	r.Helper()
	r.pass(d + state.Millisecond)
	r.must(r.b.Timers.Fire())
}

func (r *rig) peekTimer(key string) *timer.Info {
	r.Helper()
	t, err := r.b.Timers.Peek(r.Context(), state.DefaultTenant, "q", key)
	r.must(err)
	return t
}

// consumeAll pops and completes the messages of q.
func (r *rig) consumeAll() *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.AutoAck, q.Batch = true, 10_000 })}
}

func (r *rig) bodyPartitions() int {
	return r.b.Engine.State.Queue(state.DefaultTenant, state.TimersQueue).ByName.Len()
}

func TestTimersFireOnceWhereverTheirBodiesAre(t *testing.T) {
	r := newRig(t)
	r.applyTimers(timerOp("flushed", state.Second), timerOp("gap", state.Minute), timerOp("flushed2", 2*state.Second), timerOp("cancelled", state.Second))
	r.reopen()
	r.applyTimers(timerOp("tail", 3*state.Second), timerOp("far", 30*state.Day))
	assert.Equal(t, string(r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "cancelled"})[0].TxnID), "cancelled")
	r.fireAfter(3 * state.Second)
	r.close()
	r.must(fsck.Verify(r.cfg.Dir, func(d fsck.Damage) { t.Errorf("%+v", d) }))
	r.open()
	r.fireAfter(0)
	assert.Equal(t, string(r.consumeAll().want("flushed flushed2 tail").Messages[1].Payload), `"flushed2"`)
	r.fireAfter(30 * state.Day)
	r.consumeAll().want("gap far")
	assert.Equal(t, r.b.Timers.Stats().Pending, 0)
}

func TestTimersFireInTheBackgroundWhileOthersAreScheduled(t *testing.T) {
	r := newRig(t, func(c *engine.Config) {
		c.Manual, c.Now, c.AdmitBytes, c.TailBytes = false, func() int64 { return time.Now().UnixMicro() }, 4<<10, 16<<10
	})
	for keys := range slices.Chunk(series("m", 1000), 100) {
		var ops []timer.Op
		for i, key := range keys {
			ops = append(ops, timerOp(key, int64(i)*100))
		}
		r.applyTimers(ops...)
	}
	poll.WaitOn(t, func(poll.LogT) poll.Result { return poll.Compare(cmp.Equal(r.b.Timers.Stats().Pending, 0)) }, poll.WithDelay(time.Millisecond))
	assert.Equal(t, r.b.Timers.Stats().Counters, timer.Counters{Scheduled: 1000, Fired: 1000})
}

func TestTheWheelSignalsTheEarliestTimerAndKeepsNoEntryForEach(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.CleanupOff = true })
	signalled := func() bool {
		select {
		case <-r.b.Timers.Signal:
			return true
		default:
			return false
		}
	}
	r.applyTimers(timerOp("far", 30*state.Day))
	for i := range 50 {
		signalled()
		r.applyTimers(timerOp(fmt.Sprint(i), 10*state.Second))
		r.pass(9 * state.Second)
		r.must(r.b.Timers.Fire())
		signalled()
		r.pass(2 * state.Second)
		assert.Assert(t, signalled())
		r.must(r.b.Timers.Fire())
	}
	assert.Assert(t, r.b.Engine.Wheel.Pending.Len() < 10, "%d entries", r.b.Engine.Wheel.Pending.Len())
}

func TestPartitionsOfBodiesAreHiddenAndRemovedWhenUnused(t *testing.T) {
	r := newRig(t)
	for i := range 20 {
		r.applyTimers(timerOp(fmt.Sprint(i), 0))
		r.fireAfter(state.Second)
	}
	r.applyTimers(timerOp("far", 80*state.Day))
	assert.Equal(t, int(r.b.Engine.State.LastPartition), 3)
	stats := r.b.Telemetry.Stats()
	assert.DeepEqual(t, []int{stats.Queues, stats.Partitions, int(stats.Totals.PushMessages)}, []int{1, 1, 20})
	r.flushed()
	r.fireAfter(79 * state.Day)
	r.must(r.b.Maintain())
	assert.Equal(t, r.bodyPartitions(), 1)
	assert.Equal(t, string(r.peekTimer("far").Payload), `"far"`)
	r.fireAfter(state.Day)
	assert.Equal(t, r.bodyPartitions(), 0)
}

func TestAFullQueueHoldsOnlyItsOwnTimersBack(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxMessages = 2 })
	other := timerOp("other", 2)
	other.Queue = "other"
	r.applyTimers(timerOp("a", 0), timerOp("b", 0), timerOp("c", 0), timerOp("d", 0), other)
	for range 10 {
		r.fireAfter(state.Minute)
	}
	assert.Equal(t, r.b.Timers.Stats().Pending, 2)
	assert.Equal(t, r.peekTimer("c").Attempts, int64(0))
	r.consumeAll().want("a b")
	r.fireAfter(state.Second)
	r.consumeAll().want("c d")
}

func TestALastingRefusalBacksOffAndEndsInADeadLetter(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.MaxBytes = 100 })
	big := timerOp("big", 0)
	big.Payload = []byte(strings.Repeat("1", 200))
	r.applyTimers(timerOp("a", 0), big, timerOp("c", 0))
	r.fireAfter(0)
	r.consumeAll().want("a c")
	for attempts := range int64(4) {
		r.fireAfter(state.Second<<attempts - 10*state.Millisecond)
		assert.Equal(t, r.peekTimer("big").Attempts, attempts+1)
		r.reopen()
		r.fireAfter(10 * state.Millisecond)
	}
	assert.Assert(t, r.peekTimer("big") == nil)
	letter := r.page().Letters[0]
	assert.Equal(t, fmt.Sprintln(letter.Group, letter.Offset, letter.RetryCount, string(letter.TxnID)), "__timer__ -1 5 big\n")
	assert.DeepEqual(t, letter.Payload, big.Payload)
}

func TestAFullDiskHoldsFiringBackAndAllowsCancels(t *testing.T) {
	used := uint64(0)
	r := newRig(t, func(c *engine.Config) {
		c.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	})
	r.applyTimers(timerOp("a", 0), timerOp("b", 0))
	used = 99
	r.b.Engine.Disk.Check()
	r.fireAfter(state.Hour)
	_, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, nil, []timer.Op{timerOp("c", 0)})
	r.wantCode(err, engine.CodeStorageFull)
	assert.Equal(t, r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "b"})[0].Status, timer.Cancelled)
	used = 0
	r.b.Engine.Disk.Check()
	r.fireAfter(state.Second)
	r.consumeAll().want("a")
}

func TestATimerWithADamagedBodyStaysAndBlocksNoOther(t *testing.T) {
	r := newRig(t)
	r.applyTimers(timerOp("bad", state.Second))
	r.flushed()
	r.applyTimers(timerOp("good", state.Second))
	r.flushed()
	path := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	r.close()
	flip(t, path, 30)
	r.open()
	for range 8 {
		r.fireAfter(state.Minute)
	}
	r.consumeAll().want("good")
	page, err := r.b.Timers.Search(r.Context(), timer.Query{Tenant: state.DefaultTenant, Queue: "q", Limit: 10})
	r.must(err)
	assert.Equal(t, page.Timers[0].Attempts, int64(8))
	assert.Assert(t, strings.Contains(page.Timers[0].LastError, "cannot be read"), page.Timers[0].LastError)
	assert.Equal(t, r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "bad"})[0].Status, timer.Cancelled)
}

func TestAReadThatFailsOnlyBecauseTheLeadIsLostIsNotLogged(t *testing.T) {
	var logged strings.Builder
	r := newRig(t, func(c *engine.Config) {
		c.Log = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	r.applyTimers(timerOp("k", state.Minute))
	r.flushed()
	r.reopen()
	r.b.Store.EndTasks()
	_, err := r.b.Timers.Peek(r.Context(), state.DefaultTenant, "q", "k")
	assert.ErrorContains(t, err, "the leader has changed")
	r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "k"})
	assert.Equal(t, logged.String(), "")
	kill(t, r.b)
	r.b = nil
}

func TestARecurringTimerFiresOncePerSlotAndSkipsMissedOnes(t *testing.T) {
	r := newRig(t)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	op := timerOp("tick", 0)
	op.Cron = "@hourly"
	first := r.applyTimers(op)[0]
	slot := func(n int64) string {
		return "tick@" + time.UnixMicro(first.DeliverAt+n*state.Hour).UTC().Format(time.RFC3339)
	}
	r.fireAfter(first.DeliverAt - r.now)
	r.reopen()
	r.fireAfter(0)
	assert.Equal(t, r.consumeAll().want(slot(0)).Messages[0].ID, first.MessageID)
	next := r.peekTimer("tick")
	assert.Assert(t, next.MessageID != first.MessageID)
	r.close()
	r.later(5*state.Hour + state.Minute)
	r.open()
	r.fireAfter(0)
	assert.Equal(t, r.consumeAll().want(slot(5)).Messages[0].ID, next.MessageID)
	r.fireAfter(state.Hour)
	r.consumeAll().want(slot(6))
	assert.Equal(t, r.peekTimer("tick").CreatedAt, next.CreatedAt)
	assert.Equal(t, r.bodyPartitions(), 1)
}

func TestDelayedItemsKeepTheirOrderInALargePush(t *testing.T) {
	r := newRig(t)
	ids, at := series("m", 9000), &produce.Delay{Micros: r.now + state.Minute, Absolute: true}
	items := []produce.PushItem{{Queue: "q", TxnID: []byte("now"), Payload: []byte("1")}}
	for _, id := range ids {
		items = append(items, produce.PushItem{Queue: "q", TxnID: []byte(id), Payload: []byte("1"), Delay: at})
	}
	items[9000].Delay = &produce.Delay{Micros: 91 * state.Day}
	_, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, items)
	assert.ErrorContains(t, err, "QUEEN_TIMERS_MAX_HORIZON_S")
	assert.Equal(t, int(r.b.Engine.State.LastPartition), 0)
	items[9000].Delay = at
	results, err := r.b.Producer.Push(r.Context(), nil, state.DefaultTenant, nil, items)
	r.must(err)
	assert.Assert(t, results[9000].Status == produce.PushScheduled && results[9000].DeliverAt == at.Micros && results[9000].Offset < 0)
	r.fireAfter(0)
	r.consumeAll().want("now")
	r.flushed()
	r.fireAfter(state.Minute)
	r.consumeAll().want(strings.Join(ids, " "))
}

func TestDelayedItemsBecomeTimersInATurnAndDuringMaintenance(t *testing.T) {
	r := newRig(t)
	push := func(id string) string {
		results, err := r.storeEitherWay([]produce.PushItem{
			{
				Queue: "q", TxnID: []byte(id + "-later"), Payload: []byte("1"),
				Delay: &produce.Delay{Micros: state.Second},
			},
			{Queue: "q", TxnID: []byte(id), Payload: []byte("1")},
		})
		r.must(err)
		return fmt.Sprint(results[0].Status, results[1].Status)
	}
	assert.Equal(t, push("a"), fmt.Sprint(produce.PushScheduled, produce.PushQueued))
	assert.Equal(t, push("b"), fmt.Sprint(produce.PushScheduled, produce.PushQueued))
	r.maintenance(true)
	assert.Equal(t, push("c"), fmt.Sprint(produce.PushScheduled, produce.PushBuffered))
	assert.Equal(t, push("d"), fmt.Sprint(produce.PushScheduled, produce.PushBuffered))
	r.fireAfter(state.Minute)
	r.consumeAll().want("a b")
	r.maintenance(false)
	r.must(r.b.Producer.DrainSpool())
	r.fireAfter(state.Second)
	r.consumeAll().want("c d a-later b-later c-later d-later")
	assert.Equal(t, r.b.Timers.Stats().Counters, timer.Counters{Scheduled: 4, Fired: 4})
}

func TestAnEncryptedTimerIsCheckedAgainstTheKeys(t *testing.T) {
	r := encryptedRig(t)
	r.applyTimers(timerOp("secret", state.Hour))
	r.wantKeysFit(false, 2)
	r.wantKeysFit(true, 2, 1)
}

func TestARecurringTimerMovesToANewEncryptionKey(t *testing.T) {
	r := encryptedRig(t)
	op := timerOp("secret", 0)
	op.Cron = "@hourly"
	r.applyTimers(op)
	r.wantKeysFit(true, 2, 1)
	r.fireAfter(state.Hour)
	r.wantKeysFit(true, 2)
	r.fireAfter(state.Hour)
	messages := r.consumeAll().Messages
	assert.Equal(t, len(messages), 2)
	for _, m := range messages {
		assert.Equal(t, string(m.Payload), `"secret"`)
	}
}

// Such a name would make a record that cannot be replayed.
func TestADelayedItemRefusesAQueueNameWithNUL(t *testing.T) {
	r := newRig(t)
	for _, queue := range []string{"", "\x00q", "a\x00b"} {
		_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: queue, Payload: []byte("1"), Delay: &produce.Delay{Micros: state.Hour}}})
		r.wantCode(err, engine.CodeBadRequest)
	}
}
