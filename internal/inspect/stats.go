package inspect

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/admin"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/log"
)

// Stats is a snapshot for metrics. Its parts may be taken moments apart.
type Stats struct {
	Counters                   traffic.Counters
	Totals                     state.Totals
	Queues, Partitions, Groups int
	Parked                     int // waiting pops
	Ready                      int // entries in ready queues, stale ones included
	Fetches                    int // waiting fetches
	Leases                     int // leases in use, possibly expired
	DeadLetters                int
	Log                        log.Stats
	LogLast                    queend.LSN
	Storage                    store.StorageStats
	Admission                  engine.AdmissionStats
	Spool                      admin.MaintenanceStatus
	Health                     Health
	BootTime                   int64 // duration of startup, microseconds

	OpenJobsBytes, MaxOpenJobsBytes int64 // the memory that open jobs count for, and its bound
}

// Stats does not wait for the log.
func (svc *Telemetry) Stats() Stats {
	s := Stats{
		Counters: svc.traffic.Meters.Counters(), Log: svc.engine.Log.Stats(), LogLast: svc.engine.Log.Last(),
		Admission: svc.engine.Admission.Stats(), Spool: svc.admin.SpoolStatus(), Health: svc.Health(),
		BootTime: svc.BootTime,
	}
	svc.engine.Locked(func() {
		st := svc.state
		s.Totals = st.Totals
		s.Queues, s.Partitions, s.Groups = len(st.Queues), st.Partitions.Len(), len(st.Groups)
		s.DeadLetters = len(st.DeadLetters)
		for _, q := range st.Queues {
			if q.IsInternal() {
				s.Queues--
				s.Partitions -= q.ByName.Len()
			}
			for _, g := range q.Groups {
				s.Ready += delivery.CountReady(g)
			}
		}
		s.Parked, s.Fetches, s.Leases = svc.delivery.CountWaiting()
		s.Spool.Maintenance, s.Spool.PopMaintenance = st.Maintenance, st.PopMaintenance
		s.OpenJobsBytes, s.MaxOpenJobsBytes = svc.delivery.OpenJobsBytes, svc.engine.Config.OpenJobsBytes
		s.Storage = svc.store.Stats()
	})
	return s
}

// QueueStats are the current metrics of a queue.
type QueueStats struct {
	Tenant          queend.ID
	Name            string
	Namespace, Task string
	Partitions      int
	Parked          int // waiting pops
	DeadLetters     int
	// Last is the newest completed minute, or else the current one; nil after maxIdle.
	Last *traffic.TrafficPoint
	// Idle is the time since the last traffic in microseconds, if Last is set.
	Idle int64
}

// QueueStats lists the queues of all tenants, by name.
func (svc *Telemetry) QueueStats() []QueueStats {
	var all []QueueStats
	svc.engine.Locked(func() {
		now := svc.engine.Now()
		all = make([]QueueStats, 0, len(svc.state.Queues))
		for _, q := range svc.state.Queues {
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

// maxIdle is how long a queue without traffic still reports rates.
const maxIdle = 5 * state.Minute

func statsOf(q *state.Queue, now int64) QueueStats {
	s := QueueStats{
		Tenant: q.Tenant, Name: q.Name, Namespace: q.Namespace, Task: q.Task, Partitions: q.ByName.Len(),
		DeadLetters: q.DeadLetters.Len(),
	}
	for _, g := range q.Groups {
		s.Parked += delivery.CountParked(g)
	}
	minutes := traffic.Of(q).Minutes
	n := len(minutes)
	if n == 0 || now-minutes[n-1].At >= maxIdle+state.Minute {
		return s
	}
	s.Idle = max(now-minutes[n-1].At-state.Minute, 0)
	s.Last = new(traffic.TrafficPoint)
	previous := now - now%state.Minute - state.Minute
	if recent := traffic.Since(minutes, previous); len(recent) > 0 {
		*s.Last = recent[0] // the last complete minute, or else the running one
	}
	return s
}
