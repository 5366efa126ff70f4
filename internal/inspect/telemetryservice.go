package inspect

import (
	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/admin"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// Telemetry records traces, the traffic history and the audit trail, and reports health
// and metrics.
//
// All three are messages of internal queues, whose names are too long for any client to use. They
// are therefore logged, flushed, checkpointed and retained like other messages, and need no state
// or storage of their own.
//
// Each tenant has one trace queue with one partition. A trace's transaction id is the address of
// the traced message, so the ordinary id lookup finds a message's traces.
//
// The history gets at most one message per Config.HistoryFlushMS, with the counts since the
// previous one. A crash loses the unwritten counts. Recent minutes are also in memory, where they
// are exact.

// Telemetry serves the telemetry requests. Its only state is the trace name index, which is derived.
type Telemetry struct {
	engine   *engine.Engine
	state    *state.State
	store    *store.Store
	scanner  *store.Scanner
	traffic  *traffic.Recorder
	delivery *delivery.Dispatcher
	producer *produce.Service
	admin    *admin.Service

	traceNames traceNames
	BootTime   int64 // duration of startup, microseconds
}

func NewTelemetry(e *engine.Engine, st *store.Store, sc *store.Scanner, tr *traffic.Recorder, dl *delivery.Dispatcher, producer *produce.Service, ad *admin.Service) *Telemetry {
	return &Telemetry{
		engine: e, state: e.State, store: st, scanner: sc, traffic: tr, delivery: dl, producer: producer, admin: ad,
	}
}

// ensureInternalQueue creates an internal queue or sets its retention to keep seconds (0:
// forever).
func (svc *Telemetry) ensureInternalQueue(tenant queend.ID, name string, keep int64) {
	q := svc.state.Queue(tenant, name)
	if q != nil && q.Options.MaxWaitTimeSeconds == keep {
		return
	}
	rec := svc.engine.Begin()
	var ev *state.QueueSet
	if q != nil {
		ev = q.Event()
	} else {
		ev = svc.engine.AddQueue(rec, tenant, name)
		ev.Namespace, ev.Task, ev.Options = "", "", state.DefaultOptions()
		ev.Options.DedupWindowSeconds = 0
	}
	ev.Options.MaxWaitTimeSeconds = keep
	rec.Add(ev)
	svc.engine.Commit(rec)
}
