package broker

import (
	"cmp"
	"path/filepath"

	"queend/log"
)

// Broker is an open data directory. Its methods are safe for concurrent use.
//
// It only connects the internal packages and forwards calls to them. They are listed here
// in the order of their imports: each may use those above it.
type Broker struct {
	engine      *engine
	spool       *spool
	store       *storage
	traffic     *trafficRecorder
	delivery    *dispatcher
	retention   *retentionService
	producer    *produceService
	deadLetters *deadLetterService
	consumer    *consumeService
	query       *queryService
	admin       *adminService
	telemetry   *telemetryService
}

// newBroker locks the data directory and connects the parts. It does not read the state.
func newBroker(cfg Config) (*Broker, error) {
	e, err := newEngine(cfg)
	if err != nil {
		return nil, err
	}
	dir, err := openDataDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	b := &Broker{engine: e}
	b.spool = newSpool(cmp.Or(cfg.SpoolDir, filepath.Join(cfg.Dir, "spool")), cfg.Sync != log.SyncNever, e.cfg.Log)
	b.store = newStorage(e, dir, b.spool)
	scanner := newScanner(e, b.store)
	b.traffic = newTrafficRecorder(e)
	b.delivery = newDispatcher(e, b.store)
	b.retention = newRetentionService(e, b.store)
	b.producer = newProduceService(e, b.spool, b.store, b.traffic)
	b.deadLetters = newDeadLetterService(e, b.store, scanner, b.producer)
	b.consumer = newConsumeService(e, b.store, b.traffic, b.delivery, b.producer, b.deadLetters)
	b.query = newQueryService(e, b.store, scanner, b.traffic, b.delivery, b.deadLetters)
	b.admin = newAdminService(e, b.spool, b.store, scanner, b.producer, b.deadLetters)
	b.telemetry = newTelemetryService(e, b.store, scanner, b.traffic, b.delivery, b.producer, b.admin)
	return b, nil
}
