package broker

import (
	"cmp"
	"time"

	"queend/internal/engine"
)

// tasks declares the background jobs, in the order in which Maintain runs them. Each has a goroutine of its own.
func (b *Broker) tasks() []engine.Task {
	e, st := b.Engine, b.Store
	retention := time.Duration(e.Config.RetentionMS) * time.Millisecond
	history := time.Duration(e.Config.HistoryFlushMS) * time.Millisecond
	shipping := 250 * time.Millisecond
	if e.Bucket == nil {
		shipping = time.Hour // they have nothing to do, and should not wake an idle broker
	}
	return []engine.Task{
		{Kind: engine.TaskWheel, Every: time.Microsecond, Wake: e.Wheel.Signal, Tick: e.Wheel.TickTask},
		{Kind: engine.TaskEphemeral, Every: time.Second, Wake: EphemeralOf(b).Signal, Tick: EphemeralOf(b).TickTask},
		{Kind: engine.TaskSpool, Every: time.Second, Wake: b.Producer.DrainSignal, Run: b.Producer.DrainSpool},
		{Kind: engine.TaskClock, Every: time.Second, Run: e.Clock.Follow},
		{Kind: engine.TaskMemoryCheck, Every: time.Second, Wake: e.Memory.Signal, Run: steps(b.checkMemory)},
		{Kind: engine.TaskTimers, Every: time.Second, Wake: b.Timers.Signal, Run: b.Timers.Fire},
		{Kind: engine.TaskTimerCompaction, Every: time.Second, Run: b.Timers.Compact},
		{Kind: engine.TaskTimerCompaction, Every: time.Second, Run: b.Timers.AddHashes},
		{
			Kind: engine.TaskTimeouts, Every: time.Second, Wake: b.Consumer.Timeouts.Signal,
			Run: steps(b.Consumer.TimeOut),
		},
		{Kind: engine.TaskRedrive, Every: time.Second, Wake: b.Redrives.Signal, Run: b.Redrives.Run, Report: true},
		{Kind: engine.TaskOverflow, Every: time.Minute, Wake: b.capacity.Signal, Run: b.capacity.Run, Report: true},
		{Kind: engine.TaskFlush, Every: time.Second, Wake: st.Flusher.Signal, Run: st.Flusher.RunIfDue},
		{Kind: engine.TaskSweep, Every: time.Second,
			Run: steps(b.KV.Sweep, b.Streams.Sweep, b.Admin.ForgetEndedPauses, b.Producer.DropExpiredKeys)},
		{
			Kind: engine.TaskRuns, Every: time.Second, Wake: b.Jobs.Endings.Signal,
			Run: steps(b.endRuns(engine.TaskRuns)),
		},
		{Kind: engine.TaskSweep, Every: time.Second, Run: steps(b.Jobs.Sweep)},
		// After a long stop, retention would remove the outcomes of children before their parents have learnt them.
		{Kind: engine.TaskRetention, Every: retention, Run: steps(b.endRuns(engine.TaskRetention), b.retention.Run)},
		{Kind: engine.TaskOverflow, Every: time.Second, Run: b.capacity.Expire},
		{Kind: engine.TaskLosses, Every: time.Second, Run: steps(func() { b.Losses.Log(false) })},
		{Kind: engine.TaskMerge, Every: time.Second, Run: st.Merger.RunIfDue, Report: true},
		{Kind: engine.TaskDedupIndex, Every: time.Second, Run: st.IDIndex.RunIfDue},
		{Kind: engine.TaskDedupIndex, Every: time.Second, Run: st.IDIndex.Compact}, // goes on during a long build
		{Kind: engine.TaskCheckpoint, Every: time.Second, Run: st.Checkpointer.RunIfDue},
		{Kind: engine.TaskPack, Every: time.Second, Run: steps(e.Pack)},
		{Kind: engine.TaskDelete, Every: retention, Run: steps(st.DeleteRetiredFiles)},
		{Kind: engine.TaskGauges, Every: time.Hour, Wake: b.Inspect.Signal, Run: steps(b.Inspect.RefreshGauges)},
		{Kind: engine.TaskHistory, Every: history, Run: steps(b.maintainHistory)},
		{Kind: engine.TaskBackupLog, Every: shipping, Run: b.Shipper.ShipIfDue},
		{Kind: engine.TaskBackupBase, Every: shipping, Run: b.Shipper.BaseIfDue},
		{Kind: engine.TaskObjectRead, Every: time.Second, Run: b.Offloader.CheckIfDue},
		{Kind: engine.TaskObjectRead, Every: shipping, Run: steps(st.Objects.TrimCache)},
		{Kind: engine.TaskOffload, Every: time.Second, Run: b.Offloader.RunIfDue},
		{Kind: engine.TaskErase, Every: time.Second, Wake: b.Eraser.LeadSignal, Run: steps(b.Eraser.Lead)},
		{Kind: engine.TaskScrub, Every: time.Second, Wake: b.Eraser.ScrubSignal, Run: steps(b.Eraser.Scrub)},
		{Kind: engine.TaskKeyCheck, Every: time.Second, Run: b.keys.FinishIfDue},
	}
}

// steps makes a round of functions that return no error.
func steps(all ...func()) func() error {
	return func() error {
		for _, step := range all {
			step()
		}
		return nil
	}
}

func (b *Broker) endRuns(task engine.TaskKind) func() { return func() { b.Jobs.EndRuns(task) } }

func (b *Broker) startBackground() {
	b.Store.StartDigests()
	for _, t := range b.tasks() {
		b.Engine.Tasks.Start(t)
	}
}

// Maintain does one round of the background work that is due, except that of Tick and DrainSpool. The broker does
// this by itself unless Config.Manual is set.
func (b *Broker) Maintain() (err error) {
	b.Engine.Disk.Check()
	for _, t := range b.tasks() {
		// The key check reads on goroutines, which a manual broker must not start.
		if t.Tick == nil && t.Kind != engine.TaskSpool && t.Kind != engine.TaskKeyCheck {
			err = cmp.Or(err, b.Engine.Tasks.RunOnce(t))
		}
	}
	return err
}

func (b *Broker) maintainHistory() {
	if b.Engine.Plans() {
		b.Inspect.SampleBacklogs()
		b.Telemetry.MaintainHistory()
	}
}

func (b *Broker) checkMemory() {
	outside := EphemeralOf(b).Stats().Bytes + b.Telemetry.TraceIndexBytes() // these have locks of their own
	b.Engine.Memory.Check(func() (use engine.MemoryUse) {
		c, s := &b.Engine.Config, b.Store.Stats()
		use.Cached, use.CacheBound = b.Consumer.CacheBytes()
		use.Cached += s.TailBytes + int64(s.FreshBytes+s.IDCacheBytes)
		use.CacheBound += c.DedupCacheBytes + 2*c.TailBytes // the tail may double while it is flushed
		use.Counted, use.Owed = b.delivery.BacklogBytes()
		use.Counted += outside
		return use
	})
	b.Telemetry.ShedTraceIndex()
}
