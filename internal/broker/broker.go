package broker

import (
	"queend/internal/backup"
	"queend/internal/backup/fsck"
	"queend/internal/backup/restore"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/ephemeral"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/job"
	"queend/internal/kv"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/queue/retention"
	"queend/internal/store"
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
	Losses      *retention.LossCounter
	retention   *retention.Service
	capacity    *retention.Capacity
	Producer    *produce.Service
	DeadLetters *deadletter.Service
	Consumer    *consume.Service
	Redrives    *deadletter.Redriver
	KV          *kv.Service
	Locks       *kv.Locks
	Timers      *timer.Service
	Jobs        *job.Service
	Streams     *stream.Service
	ephemeral   any // see ephemeralOf
	Query       *inspect.Queries
	Inspect     *inspect.Service
	Admin       *admin.Service
	Telemetry   *inspect.Telemetry
	Shipper     *backup.Shipper
	keys        *fsck.KeyChecker
	Offloader   *backup.Offloader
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
	scanner := store.NewScanner(e, b.Store)
	b.Traffic = traffic.New(e)
	b.delivery = delivery.New(e)
	b.Losses = retention.NewLossCounter(e)
	b.retention = retention.New(e, b.Store, b.Losses)
	b.capacity = retention.NewCapacity(e, b.Store, b.delivery, b.Losses)
	b.Producer = produce.New(e, b.Store, b.Traffic, b.capacity)
	b.DeadLetters = deadletter.New(e, b.Store, scanner, b.Producer)
	b.capacity.FileExpired = b.DeadLetters.FileExpiredJob
	b.Consumer = consume.New(e, b.Store, b.Traffic, b.delivery, b.Producer, b.DeadLetters)
	b.Redrives = deadletter.NewRedriver(e, b.Store, scanner, b.Producer, b.DeadLetters)
	b.KV = kv.New(e)
	b.Locks = kv.NewLocks(e, b.KV)
	b.Timers = timer.New(e, b.Store, b.Producer, b.DeadLetters)
	b.Jobs = job.New(e, b.Store, scanner, b.delivery, b.Producer, b.DeadLetters, b.Timers)
	b.Streams = stream.New(e, b.KV, b.Consumer)
	b.ephemeral = ephemeral.New(e, b.KV)
	b.Query = inspect.NewQueries(e, b.Store, scanner, b.Traffic, b.delivery, b.DeadLetters, b.Jobs)
	b.Inspect = inspect.New(e, b.Store, scanner, b.Traffic, b.delivery, b.capacity, b.Losses)
	b.Admin = admin.New(e, b.Store, scanner, b.delivery, b.Producer, b.DeadLetters)
	b.Admin.EndRuns = b.Jobs.EndRuns
	b.Telemetry = inspect.NewTelemetry(e, b.Store, scanner, b.Traffic, b.delivery, b.Producer, b.Admin)
	b.Shipper = backup.NewShipper(e, b.Store)
	if cfg.Objects.RestoreIfEmpty {
		b.Shipper.FindRivals = new(restore.Rivals).Find
	}
	b.Store.Objects.CheckBucketWith(b.Shipper.CheckBucket)
	b.keys = fsck.NewKeyChecker(e, b.Store)
	b.Offloader = backup.NewOffloader(e, b.Store, b.Shipper)
	b.Eraser = erase.New(e, erase.Parts{
		Store: b.Store, DeadLetters: b.DeadLetters, Timers: b.Timers, Jobs: b.Jobs, Admin: b.Admin,
		Shipper: b.Shipper, Offloader: b.Offloader,
	})
	return b, nil
}
