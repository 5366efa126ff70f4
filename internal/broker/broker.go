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
	engine      *engine.Engine
	store       *store.Store
	traffic     *traffic.Recorder
	delivery    *delivery.Dispatcher
	losses      *loss.Counter
	retention   *retention.Service
	capacity    *capacity.Service
	spread      *spread.Service
	producer    *produce.Service
	deadLetters *deadletter.Service
	consumer    *consume.Service
	redrives    *redrive.Service
	rows        *kv.Service
	locks       *lock.Service
	timers      *timer.Service
	jobs        *job.Service
	streams     *stream.Service
	ephemeral   any // see ephemeralOf
	query       *query.Service
	inspect     *inspect.Service
	admin       *admin.Service
	telemetry   *telemetry.Service
	shipper     *ship.Service
	keys        *keycheck.Service
	offloader   *offload.Service
	eraser      *erase.Service
}

// newBroker locks the data directory and connects the parts. It does not read the state.
func newBroker(cfg Config, replica *engine.Replica) (*Broker, error) {
	e, err := engine.New(cfg)
	if err != nil {
		return nil, err
	}
	dir, err := datadir.Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	e.Replica = replica
	b := &Broker{engine: e}
	b.store = store.New(e, dir)
	scanner := scan.New(e, b.store)
	b.traffic = traffic.New(e)
	b.delivery = delivery.New(e)
	b.losses = loss.New(e)
	b.retention = retention.New(e, b.store, b.losses)
	b.capacity = capacity.New(e, b.store, b.delivery, b.losses)
	b.spread = spread.New(e)
	b.producer = produce.New(e, b.store, b.traffic, b.capacity, b.spread)
	b.deadLetters = deadletter.New(e, b.store, scanner, b.producer)
	b.capacity.FileExpired = b.deadLetters.FileExpiredJob
	b.consumer = consume.New(e, b.store, b.traffic, b.delivery, b.producer, b.deadLetters)
	b.redrives = redrive.New(e, b.store, scanner, b.producer, b.deadLetters)
	b.rows = kv.New(e)
	b.locks = lock.New(e, b.rows)
	b.timers = timer.New(e, b.store, b.producer, b.deadLetters)
	b.jobs = job.New(e, b.store, scanner, b.delivery, b.producer, b.deadLetters, b.timers)
	b.streams = stream.New(e, b.rows, b.consumer)
	b.ephemeral = ephemeral.New(e, b.rows)
	b.query = query.New(e, b.store, scanner, b.traffic, b.delivery, b.deadLetters, b.jobs)
	b.inspect = inspect.New(e, b.store, scanner, b.traffic, b.delivery, b.capacity, b.losses)
	b.admin = admin.New(e, b.store, scanner, b.delivery, b.producer, b.deadLetters)
	b.telemetry = telemetry.New(e, b.store, scanner, b.traffic, b.delivery, b.producer, b.admin)
	b.shipper = ship.New(e, b.store)
	if cfg.Objects.RestoreIfEmpty {
		b.shipper.FindRivals = new(restore.Rivals).Find
	}
	b.store.CheckBucketWith(b.shipper.CheckBucket)
	b.keys = keycheck.New(e, b.store)
	b.offloader = offload.New(e, b.store, b.shipper)
	b.eraser = erase.New(e, erase.Parts{
		Store: b.store, DeadLetters: b.deadLetters, Timers: b.timers, Admin: b.admin,
		Shipper: b.shipper, Offloader: b.offloader,
	})
	return b, nil
}
