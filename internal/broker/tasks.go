package broker

import (
	"cmp"
	"time"

	"queend/internal/engine"
)

// tasks declares the background jobs, in the order in which Maintain runs them. Each has a goroutine of its own.
func (b *Broker) tasks() []engine.Task {
	e, st := b.engine, b.store
	retention := time.Duration(e.Config.RetentionMS) * time.Millisecond
	history := time.Duration(e.Config.HistoryFlushMS) * time.Millisecond
	shipping := 250 * time.Millisecond
	if e.Bucket == nil {
		shipping = time.Hour // they have nothing to do, and should not wake an idle broker
	}
	return []engine.Task{
		{Job: engine.JobWheel, Every: time.Microsecond, Wake: e.TimerSignal, Tick: e.TickTask},
		{Job: engine.JobEphemeral, Every: time.Second, Wake: ephemeralOf(b).Signal, Tick: ephemeralOf(b).TickTask},
		{Job: engine.JobSpool, Every: time.Second, Wake: b.producer.DrainSignal, Run: b.DrainSpool},
		{Job: engine.JobClock, Every: time.Second, Run: e.FollowClock},
		{Job: engine.JobMemoryCheck, Every: time.Second, Wake: e.MemorySignal, Run: steps(b.checkMemory)},
		{Job: engine.JobTimers, Every: time.Second, Wake: b.timers.Signal, Run: b.timers.Fire},
		{Job: engine.JobTimerCompaction, Every: time.Second, Run: b.timers.Compact},
		{Job: engine.JobTimeouts, Every: time.Second, Wake: b.consumer.Timeouts.Signal, Run: steps(b.consumer.TimeOut)},
		{Job: engine.JobRedrive, Every: time.Second, Wake: b.redrives.Signal, Run: b.redrives.Run, Report: true},
		{Job: engine.JobOverflow, Every: time.Minute, Wake: b.capacity.Signal, Run: b.capacity.Run, Report: true},
		{Job: engine.JobFlush, Every: time.Second, Wake: st.Signal, Run: st.FlushIfDue},
		{Job: engine.JobSweep, Every: time.Second,
			Run: steps(b.rows.Sweep, b.streams.Sweep, b.admin.ForgetEndedPauses, b.producer.DropExpiredKeys)},
		{Job: engine.JobSweep, Every: time.Second, Run: steps(b.jobs.Sweep)},
		{Job: engine.JobRetention, Every: retention, Run: steps(b.retention.Run)},
		{Job: engine.JobOverflow, Every: time.Second, Run: b.capacity.Expire},
		{Job: engine.JobLosses, Every: time.Second, Run: steps(func() { b.losses.Log(false) })},
		{Job: engine.JobMerge, Every: time.Second, Run: st.MergeIfDue, Report: true},
		{Job: engine.JobDedupIndex, Every: time.Second, Run: st.IndexIfDue},
		{Job: engine.JobDedupIndex, Every: time.Second, Run: st.CompactIndex}, // goes on during a long build
		{Job: engine.JobCheckpoint, Every: time.Second, Run: st.CheckpointIfDue},
		{Job: engine.JobPack, Every: time.Second, Run: steps(e.Pack)},
		{Job: engine.JobDelete, Every: retention, Run: steps(st.DeleteRetiredFiles)},
		{Job: engine.JobGauges, Every: time.Hour, Wake: b.inspect.Signal, Run: steps(b.inspect.RefreshGauges)},
		{Job: engine.JobHistory, Every: history, Run: steps(b.maintainHistory)},
		{Job: engine.JobBackupLog, Every: shipping, Run: b.shipper.ShipIfDue},
		{Job: engine.JobBackupBase, Every: shipping, Run: b.shipper.BaseIfDue},
		{Job: engine.JobObjectRead, Every: time.Second, Run: b.offloader.CheckIfDue},
		{Job: engine.JobObjectRead, Every: shipping, Run: steps(st.TrimCache)},
		{Job: engine.JobOffload, Every: time.Second, Run: b.offloader.RunIfDue},
		{Job: engine.JobErase, Every: time.Second, Wake: b.eraser.LeadSignal, Run: steps(b.eraser.Lead)},
		{Job: engine.JobScrub, Every: time.Second, Wake: b.eraser.ScrubSignal, Run: steps(b.eraser.Scrub)},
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
	b.store.StartDigests()
	for _, t := range b.tasks() {
		b.engine.Start(t)
	}
}

// Maintain does one round of the background work that is due, except that of Tick and DrainSpool. The broker does
// this by itself unless Config.Manual is set.
func (b *Broker) Maintain() (err error) {
	b.engine.CheckDisk()
	for _, t := range b.tasks() {
		// The key check reads on goroutines, which a manual broker must not start.
		if t.Tick == nil && t.Job != engine.JobSpool && t.Job != engine.JobKeyCheck {
			err = cmp.Or(err, b.engine.RunOnce(t))
		}
	}
	return err
}

func (b *Broker) maintainHistory() {
	if b.engine.Plans() {
		b.inspect.SampleBacklogs()
		b.telemetry.MaintainHistory()
	}
}

func (b *Broker) checkMemory() {
	outside := ephemeralOf(b).Stats().Bytes + b.telemetry.TraceIndexBytes() // these have locks of their own
	b.engine.CheckMemory(func() (use engine.MemoryUse) {
		c, s := &b.engine.Config, b.store.Stats()
		use.Cached, use.CacheBound = b.consumer.CacheBytes()
		use.Cached += s.TailBytes + int64(s.FreshBytes+s.IDCacheBytes)
		use.CacheBound += c.DedupCacheBytes + 2*c.TailBytes // the tail may double while it is flushed
		use.Counted, use.Owed = b.delivery.BacklogBytes()
		use.Counted += outside
		return use
	})
	b.telemetry.ShedTraceIndex()
}
