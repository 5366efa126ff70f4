package broker

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/kv"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// clockRig is a rig on a machine whose system clock can be wrong. The rig's now is the true time.
type clockRig struct {
	*rig
	wrongBy atomic.Int64
	boots   int
	logged  bytes.Buffer
}

// clockStart is 08:00 UTC on some day.
const clockStart = 20_000*state.Day + 8*state.Hour

func newClockRig(t *testing.T, wrongBy int64) *clockRig {
	t.Parallel()
	c := &clockRig{rig: newRig(t)}
	c.close()
	c.cfg.Dir, c.now = t.TempDir(), clockStart
	c.cfg.Log = slog.New(slog.NewTextHandler(&c.logged, nil))
	c.wrongBy.Store(wrongBy)
	c.start()
	return c
}

func (c *clockRig) wall() int64 { return atomic.LoadInt64(&c.now) + c.wrongBy.Load() }

// start opens the broker as a process would: its monotonic clock begins at the wall time.
func (c *clockRig) start() {
	lead := c.wrongBy.Load()
	c.cfg.Now, c.cfg.Wall = func() int64 { return atomic.LoadInt64(&c.now) + lead }, c.wall
	c.cfg.BootID, c.cfg.BootedAt = fmt.Sprint("boot", c.boots), lead
	c.open()
}

// set makes the system clock wrong by some time, and lets the broker notice.
func (c *clockRig) set(wrongBy int64) {
	c.wrongBy.Store(wrongBy)
	c.run(0)
}

// run lets time pass, and the broker work.
func (c *clockRig) run(d int64) {
	c.Helper()
	c.pass(d + state.Millisecond)
	c.must(c.b.Maintain())
}

// restartWith sets the system clock while the broker is down for a second.
func (c *clockRig) restartWith(wrongBy int64) {
	c.close()
	c.wrongBy.Store(wrongBy)
	c.later(state.Second)
	c.start()
	c.run(0)
}

// eachStep runs a test for every way and direction in which the system clock can be set.
func eachStep(t *testing.T, test func(c *clockRig, step func())) {
	t.Parallel()
	for _, by := range []int64{40 * state.Day, -40 * state.Day} {
		for name, step := range map[string]func(*clockRig){
			"running":        func(c *clockRig) { c.set(by) },
			"stopped":        func(c *clockRig) { c.restartWith(by) },
			"before restart": func(c *clockRig) { c.set(by); c.restartWith(by) },
			"before reboot":  func(c *clockRig) { c.wrongBy.Store(by); c.boots++; c.restartWith(by) },
			"and back":       func(c *clockRig) { c.restartWith(by); c.set(0) },
		} {
			t.Run(fmt.Sprint(by/state.Day, " days ", name), func(t *testing.T) {
				c := newClockRig(t, 0)
				test(c, func() { step(c) })
			})
		}
	}
}

func (c *clockRig) acquires(owner string) bool {
	got, err := c.b.Locks.Run(c.Context(), state.DefaultTenant, []kv.LockOp{{Kind: kv.LockAcquire, Name: "l", Owner: &owner, TTLSeconds: 600, Limit: 1}})
	c.must(err)
	return got[0].OK
}

func (c *clockRig) pushDelayed(id string, delay produce.Delay) produce.PushResult {
	return c.pushItems([]produce.PushItem{{Queue: "q", Partition: "p", TxnID: []byte(id), Payload: []byte(`"` + id + `"`), Delay: &delay}})[0]
}

// createdAt pushes a message to a partition, and returns its time as a client reads it.
func (c *clockRig) createdAt(partition, id string) int64 {
	c.later(state.Second)
	c.pushTo("q", partition, id)
	return c.storedTimes(partition)[c.part(partition).End-1]
}

func (c *clockRig) storedTimes(partition string) (times []int64) {
	for _, m := range c.fetch(0, inspect.FetchEntry{Queue: "q", Partition: partition, MaxBytes: 1 << 20})[0].Records {
		times = append(times, m.Time)
	}
	return times
}

func (c *clockRig) isNow(at int64) {
	c.Helper()
	assert.Assert(c, max(at-c.wall(), c.wall()-at) < 10*state.Millisecond, "%v from the system clock", time.Duration(at-c.wall())*time.Microsecond)
}

// slots consumes the messages of a recurring timer, and returns the times of day of their slots.
func (c *clockRig) slots() string {
	var times []string
	for _, m := range c.consumeAll().Messages {
		times = append(times, string(m.TxnID[len(m.TxnID)-len("15:04:05Z"):][:5]))
	}
	return strings.Join(times, " ")
}

func (c *clockRig) register(cron string) {
	c.options(func(o *state.Options) { o.DedupWindowSeconds = 0 }) // which would hide a second firing
	op := timerOp("job", 0)
	op.Cron = cron
	c.applyTimers(op)
}

// runMinutes lets time pass in steps that miss no slot.
func (c *clockRig) runMinutes(n int) {
	for range n {
		c.run(state.Minute)
	}
}

func TestA18_SpansLastTheirLengthWhateverTheClockDoes(t *testing.T) {
	eachStep(t, func(c *clockRig, step func()) {
		c.options(func(o *state.Options) { o.LeaseTime, o.MaxWaitTimeSeconds, o.DedupWindowSeconds = 600, 3600, 3600 })
		c.push("leased")
		c.pop(1).want("leased")
		c.pushDelayed("delayed", produce.Delay{Micros: 600 * state.Second})
		assert.Assert(c, c.acquires("first"))
		c.kv(kv.Op{Kind: kv.Put, Namespace: "n", Key: "k", Value: "1", TTLSeconds: 600})
		lives := func() bool { return c.kv(kv.Op{Kind: kv.Get, Namespace: "n", Key: "k"})[0].OK }

		step()
		c.run(598 * state.Second)
		c.pop(9).want("")
		assert.Assert(c, !c.acquires("second") && lives() && c.b.Timers.Stats().Pending == 1)
		again := c.pushItems([]produce.PushItem{{
			Queue: "q", Partition: "p", TxnID: []byte("leased"), Payload: []byte("1"),
		}})
		assert.Equal(c, again[0].Status, produce.PushDuplicate)

		c.run(3 * state.Second)
		c.pop(1).want("leased").ack("leased=completed")
		c.pop(1).want("delayed")
		assert.Assert(c, c.acquires("second") && !lives())
	})
}

func TestA18_InstantsFollowTheClock(t *testing.T) {
	eachStep(t, func(c *clockRig, step func()) {
		before := c.createdAt("old", "a")
		step()
		c.isNow(c.createdAt("new", "b"))
		assert.Equal(c, c.storedTimes("old")[0], before)
		c.consumeAll()
		c.consumeAll()

		due := c.wall() + state.Hour + 1
		assert.Equal(c, c.pushDelayed("named", produce.Delay{Micros: due, Absolute: true}).DeliverAt, due)
		c.isNow(c.pushDelayed("delayed", produce.Delay{Micros: 2 * state.Hour}).DeliverAt - 2*state.Hour)
		c.run(state.Hour - state.Second)
		c.consumeAll().want("")
		c.run(2 * state.Second)
		c.consumeAll().want("named")
	})
}

func TestA18_APendingInstantMovesWithTheClockAndADelayDoesNot(t *testing.T) {
	c := newClockRig(t, 0)
	c.pushDelayed("whole", produce.Delay{Micros: c.wall() + state.Hour, Absolute: true})
	c.later(state.Millisecond) // so that the delay would end on a whole millisecond too
	c.pushDelayed("delayed", produce.Delay{Micros: state.Hour})
	c.pushDelayed("exact", produce.Delay{Micros: c.wall() + state.Hour + 7, Absolute: true})
	c.restartWith(0)

	c.set(-state.Hour)
	c.run(state.Hour)
	c.consumeAll().want("delayed")
	c.set(0)
	c.consumeAll().want("whole exact")
}

func TestA18_CreatedAtNeverFallsWithinAPartition(t *testing.T) {
	c := newClockRig(t, 0)
	c.createdAt("quiet", "a")
	c.set(state.Hour)
	fast := c.createdAt("p", "b")
	c.set(0)
	assert.Equal(t, c.createdAt("p", "c"), fast)
	c.isNow(c.createdAt("quiet", "d"))
	c.set(-state.Hour)
	assert.Equal(t, c.createdAt("p", "e"), fast)
	c.set(0)
	c.run(state.Hour)
	c.isNow(c.createdAt("p", "f"))

	want := c.storedTimes("p")
	for _, base := range []bool{true, false} {
		c.checkpointed(base)
		c.restartWith(0)
		assert.DeepEqual(t, c.storedTimes("p"), want)
	}
}

func TestA18_ASeekComparesWithCreatedAt(t *testing.T) {
	c := newClockRig(t, state.Hour)
	fast := c.createdAt("other", "fast")
	c.flushed()
	c.set(0)
	c.createdAt("p", "a")
	b := c.createdAt("p", "b")
	gets := func(at int64, partition, want string) {
		t.Helper()
		c.seek("", admin.SeekTarget{At: at})
		got := c.popReq(func(q *consume.PopRequest) { q.Pinned, q.Partition, q.Batch = true, partition, 9 })
		(&popped{c.rig, got}).want(want)
	}
	gets(b, "p", "b")
	gets(b, "other", "fast")
	gets(fast, "p", "")
	gets(fast, "other", "fast")
	gets(fast+1, "other", "")
}

func TestA18_ASleepCountsForSpans(t *testing.T) {
	c := newClockRig(t, 0)
	assert.Assert(t, c.acquires("first"))
	c.run(state.Hour) // both clocks go on
	assert.Assert(t, c.acquires("second"))
	assert.Equal(t, c.b.Clock().Status(), engine.ClockStatus{})
}

func TestA18_AStepIsLoggedAndASmallDifferenceIsNone(t *testing.T) {
	c := newClockRig(t, 0)
	c.push("a")
	c.set(400 * state.Millisecond)
	c.set(-state.Hour)
	assert.Assert(t, cmp.Contains(c.logged.String(), `level=WARN msg="clock: the system clock was set`))
	assert.Assert(t, cmp.Contains(c.logged.String(), "step=-1h0m0s"))
	c.restartWith(-state.Hour)
	status := c.b.Clock().Status()
	assert.Assert(t, status.Offset == -state.Hour && status.LastStep == -state.Hour, "%+v", status)
	assert.Equal(t, strings.Count(c.logged.String(), "clock:"), 1)
}

func TestA18_ADamagedAnchorIsIgnored(t *testing.T) {
	c := newClockRig(t, 0)
	assert.Assert(t, c.acquires("first"))
	c.close()
	path := filepath.Join(c.cfg.Dir, "LOCK")
	anchor, err := os.ReadFile(path)
	c.must(err)
	c.must(os.WriteFile(path, bytes.Replace(anchor, []byte("boot0 0 "), []byte("boot0 9000000000 "), 1), 0o600))
	c.start()
	assert.Assert(t, !c.acquires("second"))
}

func TestT25_NoSlotFiresTwiceAfterTheClockIsSetBack(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("* * * * *")
	c.runMinutes(3)
	assert.Equal(t, c.slots(), "08:01 08:02 08:03")
	c.set(-2*state.Minute - state.Second)
	c.register("* * * * *") // as an application does at its start
	c.restartWith(-2*state.Minute - state.Second)
	c.runMinutes(4)
	assert.Equal(t, c.slots(), "08:04 08:05")
}

func TestT25_ATimerResumesAfterAFastClockIsCorrected(t *testing.T) {
	t.Parallel()
	for name, excursion := range map[string]func(*clockRig){
		"step":    func(c *clockRig) { c.set(5 * state.Minute) },
		"restart": func(c *clockRig) { c.restartWith(5 * state.Minute) },
		"reboot":  func(c *clockRig) { c.boots++; c.restartWith(5 * state.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newClockRig(t, 0)
			c.register("* * * * *")
			c.runMinutes(1)
			excursion(c)
			c.runMinutes(1)
			assert.Equal(t, c.slots(), "08:01 08:06 08:07")
			c.set(0)
			c.runMinutes(7)
			assert.Equal(t, c.slots(), "08:03 08:04 08:05 08:08 08:09")
		})
	}
}

func TestT25_ATimerThatAFastClockHasCreatedFiresOnTime(t *testing.T) {
	c := newClockRig(t, 2*state.Hour)
	c.register("0 9 * * *")
	postponed := timerOp("postponed", 3*state.Day)
	postponed.Cron = "30 8 * * *"
	c.applyTimers(postponed)
	c.restartWith(0)
	c.run(state.Hour)
	assert.Equal(t, c.slots(), "09:00")
}

func TestT25_AMissedSlotThatHasFiredIsNotRepeated(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("0 9 * * *")
	c.set(2 * state.Hour)
	assert.Equal(t, c.slots(), "09:00")
	c.set(0)
	c.run(state.Hour)
	assert.Equal(t, c.slots(), "")
	c.run(state.Day)
	assert.Equal(t, c.slots(), "09:00")
}

func TestT25_AJumpIntoATimeThatHasPassedFiresNothing(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("* * * * *")
	c.runMinutes(1)
	c.set(-state.Hour)
	c.set(0)
	c.set(-state.Hour)
	c.runMinutes(1)
	assert.Equal(t, c.slots(), "08:01 07:02")
}

func TestT25_ATimerResumesIfAFastBootIsCorrectedDuringARestart(t *testing.T) {
	t.Parallel()
	for name, reboots := range map[string]int{"restart": 0, "reboot": 1} {
		t.Run(name, func(t *testing.T) {
			c := newClockRig(t, 0)
			c.register("* * * * *")
			c.boots++
			c.restartWith(state.Hour)
			c.restartWith(state.Hour)
			c.boots += reboots
			c.restartWith(0)
			c.runMinutes(2)
			assert.Equal(t, c.slots(), "09:00 08:01 08:02")
		})
	}
}

func TestT25_ABriefStepBackFiresNoSlotFromBeforeTheTimer(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("50 7 * * *")
	c.set(-state.Hour)
	c.set(0)
	assert.Equal(t, c.slots(), "")
	c.run(state.Day)
	assert.Equal(t, c.slots(), "07:50")
}

func TestA18_APurgeRemovesWhatItsDryRunHasCounted(t *testing.T) {
	c := newClockRig(t, 0)
	c.push("a")
	c.set(-state.Hour)
	c.push("b")
	counted, err := c.b.Admin.Purge(c.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", DryRun: true})
	c.must(err)
	c.push("spared")
	_, err = c.b.Admin.Purge(c.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: &counted.Before})
	c.must(err)
	c.consumeAll().want("spared")
}

func TestA18_NoTimeIsShownAfterTheYear9999(t *testing.T) {
	c := newClockRig(t, 0)
	c.kv(kv.Op{Kind: kv.Put, Namespace: "n", Key: "k", Value: "1", TTLSeconds: 1 << 50})
	c.set(state.Hour)
	expires := c.kv(kv.Op{Kind: kv.Get, Namespace: "n", Key: "k"})[0].Row.Expires
	assert.Equal(t, time.UnixMicro(c.b.Clock().Wall(expires)).UTC().Year(), 9999)
}

func TestT25_TheSlotsOfALongDowntimeHaveNotHadTheirTurn(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("* * * * *")
	c.restartWith(0)
	c.close()
	c.later(2 * state.Hour)
	c.wrongBy.Store(-state.Hour)
	c.start()
	c.runMinutes(2)
	assert.Equal(t, c.slots(), "09:01 09:02")
}

func TestA18_APurgeTakesTheEarlierOfTwoPastReadings(t *testing.T) {
	c := newClockRig(t, 0)
	c.push("a")
	c.set(-2 * state.Hour)
	c.run(state.Minute)
	before := c.wall()
	c.set(0)
	got, err := c.b.Admin.Purge(c.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: &before})
	assert.Assert(t, err == nil && got.Messages == 0, "%+v, %v", got, err)
}

func TestT25_ALongDowntimeDoesNotHideTheOneIntoWhichTheClockIsSet(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("* * * * *")
	c.close()
	c.later(3 * state.Hour)
	c.start()
	c.runMinutes(2)
	c.slots()
	c.close()
	c.later(2 * state.Hour)
	c.wrongBy.Store(-state.Hour)
	c.start()
	c.runMinutes(2)
	assert.Equal(t, c.slots(), "12:03 12:04")
}

func TestA18_ATimeThatTheClockHasShownOnceIsTheCutoffAfterFurtherSteps(t *testing.T) {
	c := newClockRig(t, 0)
	add := func(name string) {
		c.push(name)
		c.applyTimers(timerOp(name, 9*state.Day))
		c.run(state.Minute)
	}
	add("a")
	c.set(state.Day)
	c.run(state.Minute)
	c.set(0)
	add("b")
	before := c.wall()
	c.run(state.Minute)
	add("c")
	c.set(state.Second)

	selection := timer.Selection{Tenant: state.DefaultTenant, Queue: "q", Before: &before, DryRun: true}
	planned, err := c.b.Timers.CancelMany(c.Context(), selection)
	c.must(err)
	assert.Equal(t, planned.Before, before)
	assert.Equal(t, planned.Cancelled, 2)
	purged, err := c.b.Admin.Purge(c.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: &before})
	assert.Assert(t, err == nil && purged.Messages == 2, "%+v, %v", purged, err)
}

func TestA18_APurgeByATimeThatTheClockHasSkippedTwiceEndsAtTheFirstJump(t *testing.T) {
	c := newClockRig(t, 0)
	c.push("a")
	before := c.wall() + 30*state.Minute
	c.set(state.Hour)
	c.push("b")
	c.set(0)
	c.run(state.Minute)
	c.set(state.Hour)
	got, err := c.b.Admin.Purge(c.Context(),
		admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: &before})
	assert.Assert(t, err == nil && got.Messages == 1, "%+v, %v", got, err)
}

func TestT25_ATimerResumesAlthoughAReadFailsWhenTheClockIsCorrected(t *testing.T) {
	c := newClockRig(t, 0)
	c.register("* * * * *")
	c.set(state.Hour)
	c.flushed()
	assert.Equal(t, c.slots(), "09:00")
	restore := c.hide(filepath.Join(c.cfg.Dir, "segments"))
	c.wrongBy.Store(0)
	c.must(c.b.Timers.Fire())
	restore()
	c.run(30 * state.Second)
	c.runMinutes(2)
	assert.Equal(t, c.slots(), "08:01 08:02")
}
