package broker

import (
	"cmp"
	"slices"

	"queend"
	"queend/log"
)

// Stats is a snapshot for metrics. Counts of different parts may be some
// moments apart.
type Stats struct {
	Counters                   Counters
	Totals                     totals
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
		s.Storage = svc.store.storageStats()
	})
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
