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

	"queend/internal/state"
)

// timerOp schedules the message key into partition p of queue q.
func timerOp(key string, delay int64) TimerOp {
	return TimerOp{Queue: "q", Partition: "p", Key: key, TxnID: []byte(key), Delay: delay, Payload: []byte(`"` + key + `"`)}
}

func (r *rig) applyTimers(ops ...TimerOp) []TimerResult {
	r.Helper()
	results, err := r.b.ApplyTimers(r.Context(), DefaultTenant, nil, ops)
	r.must(err)
	return results
}

// fireAfter advances the clock and fires the timers that are due. It adds a millisecond, because the
// timestamps of records run a little ahead of a clock that stands.
func (r *rig) fireAfter(d int64) {
	r.Helper()
	r.pass(d + Millisecond)
	r.must(r.b.FireTimers())
}

func (r *rig) peekTimer(key string) *Timer {
	r.Helper()
	t, err := r.b.PeekTimer(r.Context(), DefaultTenant, "q", key)
	r.must(err)
	return t
}

// consumeAll pops and completes the messages of q.
func (r *rig) consumeAll() *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *PopRequest) { q.AutoAck, q.Batch = true, 10_000 })}
}

func (r *rig) bodyPartitions() int {
	return r.b.engine.State.Queue(DefaultTenant, state.TimersQueue).ByName.Len()
}

func TestTimersFireOnceWhereverTheirBodiesAre(t *testing.T) {
	r := newRig(t)
	r.applyTimers(timerOp("flushed", Second), timerOp("gap", Minute), timerOp("flushed2", 2*Second), timerOp("cancelled", Second))
	r.reopen()
	r.applyTimers(timerOp("tail", 3*Second), timerOp("far", 30*Day))
	assert.Equal(t, string(r.applyTimers(TimerOp{Cancel: true, Queue: "q", Key: "cancelled"})[0].TxnID), "cancelled")
	r.fireAfter(3 * Second)
	r.close()
	r.must(Verify(r.cfg.Dir, func(d Damage) { t.Errorf("%+v", d) }))
	r.open()
	r.fireAfter(0)
	assert.Equal(t, string(r.consumeAll().want("flushed flushed2 tail").Messages[1].Payload), `"flushed2"`)
	r.fireAfter(30 * Day)
	r.consumeAll().want("gap far")
	assert.Equal(t, r.b.TimerStats().Pending, 0)
}

func TestTimersFireInTheBackgroundWhileOthersAreScheduled(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Manual, c.Now, c.AdmitBytes, c.TailBytes = false, func() int64 { return time.Now().UnixMicro() }, 4<<10, 16<<10
	})
	for keys := range slices.Chunk(series("m", 1000), 100) {
		var ops []TimerOp
		for i, key := range keys {
			ops = append(ops, timerOp(key, int64(i)*100))
		}
		r.applyTimers(ops...)
	}
	poll.WaitOn(t, func(poll.LogT) poll.Result { return poll.Compare(cmp.Equal(r.b.TimerStats().Pending, 0)) }, poll.WithDelay(time.Millisecond))
	assert.Equal(t, r.b.TimerStats().Counters, TimerCounters{Scheduled: 1000, Fired: 1000})
}

func TestTheWheelSignalsTheEarliestTimerAndKeepsNoEntryForEach(t *testing.T) {
	r := newRig(t, func(c *Config) { c.CleanupOff = true })
	signalled := func() bool {
		select {
		case <-r.b.timers.Signal:
			return true
		default:
			return false
		}
	}
	r.applyTimers(timerOp("far", 30*Day))
	for i := range 50 {
		signalled()
		r.applyTimers(timerOp(fmt.Sprint(i), 10*Second))
		r.pass(9 * Second)
		r.must(r.b.FireTimers())
		signalled()
		r.pass(2 * Second)
		assert.Assert(t, signalled())
		r.must(r.b.FireTimers())
	}
	assert.Assert(t, r.b.engine.Wheel.Len() < 10, "%d entries", r.b.engine.Wheel.Len())
}

func TestPartitionsOfBodiesAreHiddenAndRemovedWhenUnused(t *testing.T) {
	r := newRig(t)
	for i := range 20 {
		r.applyTimers(timerOp(fmt.Sprint(i), 0))
		r.fireAfter(Second)
	}
	r.applyTimers(timerOp("far", 80*Day))
	assert.Equal(t, int(r.b.engine.State.LastPartition), 3)
	stats := r.b.Stats()
	assert.DeepEqual(t, []int{stats.Queues, stats.Partitions, int(stats.Totals.PushMessages)}, []int{1, 1, 20})
	r.flushed()
	r.fireAfter(79 * Day)
	r.must(r.b.Maintain())
	assert.Equal(t, r.bodyPartitions(), 1)
	assert.Equal(t, string(r.peekTimer("far").Payload), `"far"`)
	r.fireAfter(Day)
	assert.Equal(t, r.bodyPartitions(), 0)
}

func TestAFullQueueHoldsOnlyItsOwnTimersBack(t *testing.T) {
	r := newRig(t)
	r.options(func(o *Options) { o.MaxMessages = 2 })
	other := timerOp("other", 2)
	other.Queue = "other"
	r.applyTimers(timerOp("a", 0), timerOp("b", 0), timerOp("c", 0), timerOp("d", 0), other)
	for range 10 {
		r.fireAfter(Minute)
	}
	assert.Equal(t, r.b.TimerStats().Pending, 2)
	assert.Equal(t, r.peekTimer("c").Attempts, int64(0))
	r.consumeAll().want("a b")
	r.fireAfter(Second)
	r.consumeAll().want("c d")
}

func TestALastingRefusalBacksOffAndEndsInADeadLetter(t *testing.T) {
	r := newRig(t)
	r.options(func(o *Options) { o.MaxBytes = 100 })
	big := timerOp("big", 0)
	big.Payload = []byte(strings.Repeat("1", 200))
	r.applyTimers(timerOp("a", 0), big, timerOp("c", 0))
	r.fireAfter(0)
	r.consumeAll().want("a c")
	for attempts := range int64(4) {
		r.fireAfter(Second<<attempts - 10*Millisecond)
		assert.Equal(t, r.peekTimer("big").Attempts, attempts+1)
		r.reopen()
		r.fireAfter(10 * Millisecond)
	}
	assert.Assert(t, r.peekTimer("big") == nil)
	letter := r.page().Letters[0]
	assert.Equal(t, fmt.Sprintln(letter.Group, letter.Offset, letter.RetryCount, string(letter.TxnID)), "__timer__ -1 5 big\n")
	assert.DeepEqual(t, letter.Payload, big.Payload)
}

func TestAFullDiskHoldsFiringBackAndAllowsCancels(t *testing.T) {
	used := uint64(0)
	r := newRig(t, func(c *Config) { c.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil } })
	r.applyTimers(timerOp("a", 0), timerOp("b", 0))
	used = 99
	r.b.engine.CheckDisk()
	r.fireAfter(Hour)
	_, err := r.b.ApplyTimers(r.Context(), DefaultTenant, nil, []TimerOp{timerOp("c", 0)})
	r.wantCode(err, CodeStorageFull)
	assert.Equal(t, r.applyTimers(TimerOp{Cancel: true, Queue: "q", Key: "b"})[0].Status, TimerCancelled)
	used = 0
	r.b.engine.CheckDisk()
	r.fireAfter(Second)
	r.consumeAll().want("a")
}

func TestATimerWithADamagedBodyStaysAndBlocksNoOther(t *testing.T) {
	r := newRig(t)
	r.applyTimers(timerOp("bad", Second))
	r.flushed()
	r.applyTimers(timerOp("good", Second))
	r.flushed()
	path := byName(t, filepath.Join(r.cfg.Dir, "segments"))[0]
	r.close()
	flip(t, path, 30)
	r.open()
	for range 8 {
		r.fireAfter(Minute)
	}
	r.consumeAll().want("good")
	page, err := r.b.Timers(r.Context(), DefaultTenant, "q", "", 10)
	r.must(err)
	assert.Equal(t, page.Timers[0].Attempts, int64(8))
	assert.Assert(t, strings.Contains(page.Timers[0].LastError, "cannot be read"), page.Timers[0].LastError)
	assert.Equal(t, r.applyTimers(TimerOp{Cancel: true, Queue: "q", Key: "bad"})[0].Status, TimerCancelled)
}

func TestAReadThatFailsOnlyBecauseTheLeadIsLostIsNotLogged(t *testing.T) {
	var logged strings.Builder
	r := newRig(t, func(c *Config) {
		c.Log = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	r.applyTimers(timerOp("k", Minute))
	r.flushed()
	r.reopen()
	r.b.store.EndJobs()
	_, err := r.b.PeekTimer(r.Context(), DefaultTenant, "q", "k")
	assert.ErrorContains(t, err, "the leader has changed")
	r.applyTimers(TimerOp{Cancel: true, Queue: "q", Key: "k"})
	assert.Equal(t, logged.String(), "")
	kill(t, r.b)
	r.b = nil
}

func TestARecurringTimerFiresOncePerSlotAndSkipsMissedOnes(t *testing.T) {
	r := newRig(t)
	r.options(func(o *Options) { o.DedupWindowSeconds = 0 })
	op := timerOp("tick", 0)
	op.Cron = "@hourly"
	first := r.applyTimers(op)[0]
	slot := func(n int64) string {
		return "tick@" + time.UnixMicro(first.DeliverAt+n*Hour).UTC().Format(time.RFC3339)
	}
	r.fireAfter(first.DeliverAt - r.now)
	r.reopen()
	r.fireAfter(0)
	assert.Equal(t, r.consumeAll().want(slot(0)).Messages[0].ID, first.MessageID)
	next := r.peekTimer("tick")
	assert.Assert(t, next.MessageID != first.MessageID)
	r.close()
	r.later(5*Hour + Minute)
	r.open()
	r.fireAfter(0)
	assert.Equal(t, r.consumeAll().want(slot(5)).Messages[0].ID, next.MessageID)
	r.fireAfter(Hour)
	r.consumeAll().want(slot(6))
	assert.Equal(t, r.peekTimer("tick").CreatedAt, next.CreatedAt)
	assert.Equal(t, r.bodyPartitions(), 1)
}

func TestDelayedItemsKeepTheirOrderInALargePush(t *testing.T) {
	r := newRig(t)
	ids, at := series("m", 9000), &Delay{Micros: r.now + Minute, Absolute: true}
	items := []PushItem{{Queue: "q", TxnID: []byte("now"), Payload: []byte("1")}}
	for _, id := range ids {
		items = append(items, PushItem{Queue: "q", TxnID: []byte(id), Payload: []byte("1"), Delay: at})
	}
	items[9000].Delay = &Delay{Micros: 91 * Day}
	_, err := r.b.Push(r.Context(), DefaultTenant, nil, items)
	assert.ErrorContains(t, err, "QUEEN_TIMERS_MAX_HORIZON_S")
	assert.Equal(t, int(r.b.engine.State.LastPartition), 0)
	items[9000].Delay = at
	results, err := r.b.Push(r.Context(), DefaultTenant, nil, items)
	r.must(err)
	assert.Assert(t, results[9000].Status == PushScheduled && results[9000].DeliverAt == at.Micros && results[9000].Offset < 0)
	r.fireAfter(0)
	r.consumeAll().want("now")
	r.flushed()
	r.fireAfter(Minute)
	r.consumeAll().want(strings.Join(ids, " "))
}

func TestDelayedItemsBecomeTimersInATurnAndDuringMaintenance(t *testing.T) {
	r := newRig(t)
	push := func(id string) string {
		results, err := r.storeEitherWay([]PushItem{
			{Queue: "q", TxnID: []byte(id + "-later"), Payload: []byte("1"), Delay: &Delay{Micros: Second}},
			{Queue: "q", TxnID: []byte(id), Payload: []byte("1")},
		})
		r.must(err)
		return fmt.Sprint(results[0].Status, results[1].Status)
	}
	assert.Equal(t, push("a"), fmt.Sprint(PushScheduled, PushQueued))
	assert.Equal(t, push("b"), fmt.Sprint(PushScheduled, PushQueued))
	r.maintenance(true)
	assert.Equal(t, push("c"), fmt.Sprint(PushScheduled, PushBuffered))
	assert.Equal(t, push("d"), fmt.Sprint(PushScheduled, PushBuffered))
	r.fireAfter(Minute)
	r.consumeAll().want("a b")
	r.maintenance(false)
	r.must(r.b.DrainSpool())
	r.fireAfter(Second)
	r.consumeAll().want("c d a-later b-later c-later d-later")
	assert.Equal(t, r.b.TimerStats().Counters, TimerCounters{Scheduled: 4, Fired: 4})
}

func TestAnEncryptedTimerIsCheckedAgainstTheKeys(t *testing.T) {
	r := encryptedRig(t)
	r.applyTimers(timerOp("secret", Hour))
	r.wantKeysFit(false, 2)
	r.wantKeysFit(true, 2, 1)
}

func TestARecurringTimerMovesToANewEncryptionKey(t *testing.T) {
	r := encryptedRig(t)
	op := timerOp("secret", 0)
	op.Cron = "@hourly"
	r.applyTimers(op)
	r.wantKeysFit(true, 2, 1)
	r.fireAfter(Hour)
	r.wantKeysFit(true, 2)
	r.fireAfter(Hour)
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
		_, err := r.b.Push(t.Context(), DefaultTenant, nil, []PushItem{{Queue: queue, Payload: []byte("1"), Delay: &Delay{Micros: Hour}}})
		r.wantCode(err, CodeBadRequest)
	}
}
