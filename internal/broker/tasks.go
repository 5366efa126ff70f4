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
		{Job: engine.JobWheel, Every: time.Microsecond, Wake: e.TimerSignal, Tick: e.TickTask},
		{Job: engine.JobEphemeral, Every: time.Second, Wake: EphemeralOf(b).Signal, Tick: EphemeralOf(b).TickTask},
		{Job: engine.JobSpool, Every: time.Second, Wake: b.Producer.DrainSignal, Run: b.Producer.DrainSpool},
		{Job: engine.JobClock, Every: time.Second, Run: e.FollowClock},
		{Job: engine.JobMemoryCheck, Every: time.Second, Wake: e.MemorySignal, Run: steps(b.checkMemory)},
		{Job: engine.JobTimers, Every: time.Second, Wake: b.Timers.Signal, Run: b.Timers.Fire},
		{Job: engine.JobTimerCompaction, Every: time.Second, Run: b.Timers.Compact},
		{Job: engine.JobTimeouts, Every: time.Second, Wake: b.Consumer.Timeouts.Signal, Run: steps(b.Consumer.TimeOut)},
		{Job: engine.JobRedrive, Every: time.Second, Wake: b.Redrives.Signal, Run: b.Redrives.Run, Report: true},
		{Job: engine.JobOverflow, Every: time.Minute, Wake: b.capacity.Signal, Run: b.capacity.Run, Report: true},
		{Job: engine.JobFlush, Every: time.Second, Wake: st.Signal, Run: st.FlushIfDue},
		{Job: engine.JobSweep, Every: time.Second,
			Run: steps(b.KV.Sweep, b.Streams.Sweep, b.Admin.ForgetEndedPauses, b.Producer.DropExpiredKeys)},
		{Job: engine.JobSweep, Every: time.Second, Run: steps(b.Jobs.Sweep)},
		{Job: engine.JobRetention, Every: retention, Run: steps(b.retention.Run)},
		{Job: engine.JobOverflow, Every: time.Second, Run: b.capacity.Expire},
		{Job: engine.JobLosses, Every: time.Second, Run: steps(func() { b.Losses.Log(false) })},
		{Job: engine.JobMerge, Every: time.Second, Run: st.MergeIfDue, Report: true},
		{Job: engine.JobDedupIndex, Every: time.Second, Run: st.IndexIfDue},
		{Job: engine.JobDedupIndex, Every: time.Second, Run: st.CompactIndex}, // goes on during a long build
		{Job: engine.JobCheckpoint, Every: time.Second, Run: st.CheckpointIfDue},
		{Job: engine.JobPack, Every: time.Second, Run: steps(e.Pack)},
		{Job: engine.JobDelete, Every: retention, Run: steps(st.DeleteRetiredFiles)},
		{Job: engine.JobGauges, Every: time.Hour, Wake: b.Inspect.Signal, Run: steps(b.Inspect.RefreshGauges)},
		{Job: engine.JobHistory, Every: history, Run: steps(b.maintainHistory)},
		{Job: engine.JobBackupLog, Every: shipping, Run: b.Shipper.ShipIfDue},
		{Job: engine.JobBackupBase, Every: shipping, Run: b.Shipper.BaseIfDue},
		{Job: engine.JobObjectRead, Every: time.Second, Run: b.Offloader.CheckIfDue},
		{Job: engine.JobObjectRead, Every: shipping, Run: steps(st.TrimCache)},
		{Job: engine.JobOffload, Every: time.Second, Run: b.Offloader.RunIfDue},
		{Job: engine.JobErase, Every: time.Second, Wake: b.Eraser.LeadSignal, Run: steps(b.Eraser.Lead)},
		{Job: engine.JobScrub, Every: time.Second, Wake: b.Eraser.ScrubSignal, Run: steps(b.Eraser.Scrub)},
		{Job: engine.JobKeyCheck, Every: time.Second, Run: b.keys.FinishIfDue},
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

func (b *Broker) startBackground() {
	b.Store.StartDigests()
	for _, t := range b.tasks() {
		b.Engine.Start(t)
	}
}

// Maintain does one round of the background work that is due, except that of Tick and DrainSpool. The broker does
// this by itself unless Config.Manual is set.
func (b *Broker) Maintain() (err error) {
	b.Engine.CheckDisk()
	for _, t := range b.tasks() {
		// The key check reads on goroutines, which a manual broker must not start.
		if t.Tick == nil && t.Job != engine.JobSpool && t.Job != engine.JobKeyCheck {
			err = cmp.Or(err, b.Engine.RunOnce(t))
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
	b.Engine.CheckMemory(func() (use engine.MemoryUse) {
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
