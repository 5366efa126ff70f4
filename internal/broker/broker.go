package broker

import (
	"queend/internal/backup/keycheck"
	"queend/internal/backup/offload"
	"queend/internal/backup/restore"
	"queend/internal/backup/ship"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/ephemeral"
	"queend/internal/inspect"
	"queend/internal/inspect/query"
	"queend/internal/inspect/telemetry"
	"queend/internal/inspect/traffic"
	"queend/internal/job"
	"queend/internal/kv"
	"queend/internal/kv/lock"
	"queend/internal/queue/admin"
	"queend/internal/queue/capacity"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/erase"
	"queend/internal/queue/loss"
	"queend/internal/queue/produce"
	"queend/internal/queue/redrive"
	"queend/internal/queue/retention"
	"queend/internal/queue/spread"
	"queend/internal/store"
	"queend/internal/store/scan"
	"queend/internal/stream"
	"queend/internal/timer"
)

// Broker is an open data directory. Its methods are safe for concurrent use. Each of its parts may
// use only those listed above it.
type Broker struct {
	Engine      *engine.Engine
	Store       *store.Store
	Traffic     *traffic.Recorder
	delivery    *delivery.Dispatcher
	Losses      *loss.Counter
	retention   *retention.Service
	capacity    *capacity.Service
	spread      *spread.Service
	Producer    *produce.Service
	DeadLetters *deadletter.Service
	Consumer    *consume.Service
	Redrives    *redrive.Service
	KV          *kv.Service
	Locks       *lock.Service
	Timers      *timer.Service
	Jobs        *job.Service
	Streams     *stream.Service
	ephemeral   any // see ephemeralOf
	Query       *query.Service
	Inspect     *inspect.Service
	Admin       *admin.Service
	Telemetry   *telemetry.Service
	Shipper     *ship.Service
	keys        *keycheck.Service
	Offloader   *offload.Service
	Eraser      *erase.Service
}

// EphemeralOf returns the service. No field or method of Broker has its type, because each importer would then
// compile its B-trees again (see internal/state/tree.go).
func EphemeralOf(b *Broker) *ephemeral.Service { return b.ephemeral.(*ephemeral.Service) }

// newBroker locks the data directory and connects the parts. It does not read the state.
func newBroker(cfg engine.Config, replica *engine.Replica) (*Broker, error) {
	e, err := engine.New(cfg)
	if err != nil {
		return nil, err
	}
	dir, err := datadir.Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	e.Replica = replica
	b := &Broker{Engine: e}
	b.Store = store.New(e, dir)
	scanner := scan.New(e, b.Store)
	b.Traffic = traffic.New(e)
	b.delivery = delivery.New(e)
	b.Losses = loss.New(e)
	b.retention = retention.New(e, b.Store, b.Losses)
	b.capacity = capacity.New(e, b.Store, b.delivery, b.Losses)
	b.spread = spread.New(e)
	b.Producer = produce.New(e, b.Store, b.Traffic, b.capacity, b.spread)
	b.DeadLetters = deadletter.New(e, b.Store, scanner, b.Producer)
	b.capacity.FileExpired = b.DeadLetters.FileExpiredJob
	b.Consumer = consume.New(e, b.Store, b.Traffic, b.delivery, b.Producer, b.DeadLetters)
	b.Redrives = redrive.New(e, b.Store, scanner, b.Producer, b.DeadLetters)
	b.KV = kv.New(e)
	b.Locks = lock.New(e, b.KV)
	b.Timers = timer.New(e, b.Store, b.Producer, b.DeadLetters)
	b.Jobs = job.New(e, b.Store, scanner, b.delivery, b.Producer, b.DeadLetters, b.Timers)
	b.Streams = stream.New(e, b.KV, b.Consumer)
	b.ephemeral = ephemeral.New(e, b.KV)
	b.Query = query.New(e, b.Store, scanner, b.Traffic, b.delivery, b.DeadLetters, b.Jobs)
	b.Inspect = inspect.New(e, b.Store, scanner, b.Traffic, b.delivery, b.capacity, b.Losses)
	b.Admin = admin.New(e, b.Store, scanner, b.delivery, b.Producer, b.DeadLetters)
	b.Telemetry = telemetry.New(e, b.Store, scanner, b.Traffic, b.delivery, b.Producer, b.Admin)
	b.Shipper = ship.New(e, b.Store)
	if cfg.Objects.RestoreIfEmpty {
		b.Shipper.FindRivals = new(restore.Rivals).Find
	}
	b.Store.CheckBucketWith(b.Shipper.CheckBucket)
	b.keys = keycheck.New(e, b.Store)
	b.Offloader = offload.New(e, b.Store, b.Shipper)
	b.Eraser = erase.New(e, erase.Parts{
		Store: b.Store, DeadLetters: b.DeadLetters, Timers: b.Timers, Admin: b.Admin,
		Shipper: b.Shipper, Offloader: b.Offloader,
	})
	return b, nil
}
