package broker

import (
	"cmp"
	"slices"

	"queend"
	"queend/log"
)

// Totals count since the data directory began.
type Totals = totals

// StorageStats are figures of what is on disk and of the caches before it.
type StorageStats struct {
	SegmentFiles int
	SegmentBytes int64
	DeadBytes    int64 // of these, needed no more
	TailBytes    int64 // of messages that are in no segment yet
	FreshIDs     int   // ids of the tail in the dedup table
	FreshBytes   int   // the table's memory
	IDCacheBytes int   // of ids, hashes and filters read from segments
	IDCacheHits  uint64
	IDCacheMiss  uint64 // what was asked for and had to be read
	WheelEntries int
	Checkpoints  uint64 // made since the start
	// CheckpointAge is how long ago the newest checkpoint was cut, or the
	// broker started; microseconds.
	CheckpointAge int64
}

// Stats is a snapshot for metrics. Counts of different parts may be some
// moments apart.
type Stats struct {
	Counters                   Counters
	Totals                     Totals
	Queues, Partitions, Groups int
	Parked                     int // pops that wait
	Ready                      int // partitions in the rings of groups, hints included
	Fetches                    int // fetches that wait
	Leases                     int // lease ids with rows, some of them maybe over
	DeadLetters                int
	Log                        log.Stats
	LogLast, LogDurable        queend.LSN
	Storage                    StorageStats
	Admission                  AdmissionStats
	Spool                      MaintenanceStatus
	Health                     Health
	Sync                       log.SyncMode
	BootTime                   int64 // that the start took, microseconds
}

// Stats takes the snapshot. It waits for nothing durable.
func (svc *telemetryService) Stats() Stats {
	s := Stats{
		Counters: svc.traffic.meters.counters(), Log: svc.log.Stats(), LogLast: svc.log.Last(), LogDurable: svc.log.Durable(),
		Admission: svc.admission.stats(), Spool: svc.admin.spoolStatus(), Health: svc.Health(), Sync: svc.cfg.Sync,
		BootTime: svc.bootTime,
	}
	svc.locked(func() {
		st := svc.state
		s.Totals = st.totals
		s.Queues, s.Partitions, s.Groups = len(st.queues), st.partitions.len(), len(st.groups)
		s.DeadLetters = len(st.deadLetters)
		for _, q := range st.queues {
			if q.isInternal() {
				s.Queues--
			}
			for _, g := range q.groups {
				s.Ready += deliveryOf(g).ready.len()
			}
		}
		s.Parked, s.Fetches, s.Leases = svc.delivery.countWaiting()
		s.Spool.Maintenance, s.Spool.PopMaintenance = st.maintenance, st.popMaintenance
		s.Storage = svc.storageStats()
	})
	return s
}

// storageStats reads the figures; the caller holds the lock.
func (svc *telemetryService) storageStats() StorageStats {
	st := svc.state
	s := StorageStats{
		SegmentFiles: len(st.catalog.Files), TailBytes: st.tailBytes.Load(), FreshIDs: st.tailIDs.Len(), FreshBytes: st.tailIDs.Bytes(),
		IDCacheBytes: svc.store.ids.parts.Bytes(), WheelEntries: svc.wheel.Len(),
		Checkpoints: svc.store.made.count.Load(), CheckpointAge: max(svc.cfg.Now()-svc.store.made.cutAt.Load(), 0),
	}
	s.IDCacheHits, s.IDCacheMiss = svc.store.ids.asked()
	for _, f := range st.catalog.Files {
		s.SegmentBytes += f.Bytes
		s.DeadBytes += f.Dead
	}
	return s
}

// QueueStats are the present figures of a queue.
type QueueStats struct {
	Tenant          queend.ID
	Name            string
	Namespace, Task string
	Partitions      int
	Parked          int // pops of the queue or one of its partitions that wait
	Ready           int // partitions in the rings of its groups, hints included
	DeadLetters     int
	// Last is the traffic of the newest minute that is over, of the running
	// one when there is none; nil when nothing happened for five minutes.
	Last *TrafficPoint
	// Idle is how long ago something happened, microseconds, with Last.
	Idle int64
}

// QueueStats lists the figures of every queue of every tenant, by name.
func (svc *telemetryService) QueueStats() []QueueStats {
	var all []QueueStats
	svc.locked(func() {
		now := svc.now()
		all = make([]QueueStats, 0, len(svc.state.queues))
		for _, q := range svc.state.queues {
			if !q.isInternal() {
				all = append(all, statsOf(q, now))
			}
		}
	})
	slices.SortFunc(all, func(x, y QueueStats) int {
		return cmp.Or(cmp.Compare(x.Name, y.Name), slices.Compare(x.Tenant[:], y.Tenant[:]))
	})
	return all
}

// idleAway is how long a queue without traffic stays in the rates.
const idleAway = 5 * Minute

func statsOf(q *queue, now int64) QueueStats {
	s := QueueStats{
		Tenant: q.tenant, Name: q.name, Namespace: q.namespace, Task: q.task, Partitions: q.byName.len(),
		DeadLetters: q.deadLetters.len(),
	}
	for _, g := range q.groups {
		s.Parked += countParked(g)
		s.Ready += deliveryOf(g).ready.len()
	}
	minutes := trafficOf(q).minutes
	n := len(minutes)
	if n == 0 || now-minutes[n-1].At >= idleAway+Minute {
		return s
	}
	s.Idle = max(now-minutes[n-1].At-Minute, 0)
	last := minutes[n-1]
	if n > 1 && now-last.At < Minute && now-minutes[n-2].At < idleAway {
		last = minutes[n-2]
	}
	s.Last = &last
	return s
}
