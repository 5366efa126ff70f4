package telemetry

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/admin"
	"queend/internal/delivery"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/traffic"
	"queend/log"
)

// Stats is a snapshot for metrics. Counts of different parts may be some
// moments apart.
type Stats struct {
	Counters                   traffic.Counters
	Totals                     state.Totals
	Queues, Partitions, Groups int
	Parked                     int // pops that wait
	Ready                      int // partitions in the rings of groups, hints included
	Fetches                    int // fetches that wait
	Leases                     int // lease ids with rows, some of them maybe over
	DeadLetters                int
	Log                        log.Stats
	LogLast, LogDurable        queend.LSN
	Storage                    store.StorageStats
	Admission                  engine.AdmissionStats
	Spool                      admin.MaintenanceStatus
	Health                     Health
	Sync                       log.SyncMode
	BootTime                   int64 // that the start took, microseconds
}

// Stats takes the snapshot. It waits for nothing durable.
func (svc *Service) Stats() Stats {
	s := Stats{
		Counters: svc.traffic.Meters.Counters(), Log: svc.Log.Stats(), LogLast: svc.Log.Last(), LogDurable: svc.Log.Durable(),
		Admission: svc.Admission.Stats(), Spool: svc.admin.SpoolStatus(), Health: svc.Health(), Sync: svc.Config.Sync,
		BootTime: svc.BootTime,
	}
	svc.Locked(func() {
		st := svc.State
		s.Totals = st.Totals
		s.Queues, s.Partitions, s.Groups = len(st.Queues), st.Partitions.Len(), len(st.Groups)
		s.DeadLetters = len(st.DeadLetters)
		for _, q := range st.Queues {
			if q.IsInternal() {
				s.Queues--
			}
			for _, g := range q.Groups {
				s.Ready += delivery.Of(g).Ready.Len()
			}
		}
		s.Parked, s.Fetches, s.Leases = svc.delivery.CountWaiting()
		s.Spool.Maintenance, s.Spool.PopMaintenance = st.Maintenance, st.PopMaintenance
		s.Storage = svc.store.Stats()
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
	Last *traffic.TrafficPoint
	// Idle is how long ago something happened, microseconds, with Last.
	Idle int64
}

// QueueStats lists the figures of every queue of every tenant, by name.
func (svc *Service) QueueStats() []QueueStats {
	var all []QueueStats
	svc.Locked(func() {
		now := svc.Now()
		all = make([]QueueStats, 0, len(svc.State.Queues))
		for _, q := range svc.State.Queues {
			if !q.IsInternal() {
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
const maxIdle = 5 * state.Minute

func statsOf(q *state.Queue, now int64) QueueStats {
	s := QueueStats{
		Tenant: q.Tenant, Name: q.Name, Namespace: q.Namespace, Task: q.Task, Partitions: q.ByName.Len(),
		DeadLetters: q.DeadLetters.Len(),
	}
	for _, g := range q.Groups {
		s.Parked += delivery.CountParked(g)
		s.Ready += delivery.Of(g).Ready.Len()
	}
	minutes := traffic.Of(q).Minutes
	n := len(minutes)
	if n == 0 || now-minutes[n-1].At >= maxIdle+state.Minute {
		return s
	}
	s.Idle = max(now-minutes[n-1].At-state.Minute, 0)
	last := minutes[n-1]
	if n > 1 && now-last.At < state.Minute && now-minutes[n-2].At < maxIdle {
		last = minutes[n-2]
	}
	s.Last = &last
	return s
}
