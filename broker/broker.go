package broker

import (
	"sync"

	"queend/log"
	"queend/sched"
)

// Broker is an open data directory. Its methods are safe for concurrent use.
//
// One lock guards the state: plan, append and apply happen under it, disk and
// network never. What waits for the disk waits outside, on the log.
type Broker struct {
	cfg Config

	mu       sync.Mutex
	clock    timekeeper
	state    state
	live     bool // replay has ended; derived structures are kept up to date
	log      *log.Log
	wheel    *sched.Wheel
	delivery delivery
	storage  storage
	tracker  dirtyTracker
	meters   meters
	keys     keyring
	spool    spool

	spareTargets targetSet // empty, with the room of earlier pushes

	traceNames traceNames
	history    history
	bootTime   int64 // that the start took, microseconds

	timerSignal chan struct{} // told when the wheel's next entry may have come nearer
	quit        chan struct{}
	done        sync.WaitGroup
}
