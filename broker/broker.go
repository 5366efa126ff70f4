package broker

import (
	"sync"

	"queend/dedup"
	"queend/log"
	"queend/sched"
	"queend/segment"
)

// Broker is an open data directory. Its methods are safe for concurrent use.
type Broker struct {
	cfg Config

	mu           sync.Mutex
	clock        timekeeper
	state        *state
	log          *log.Log
	wheel        *sched.Wheel
	delivery     delivery
	storage      storage
	retention    retention
	meters       meters
	keys         *keyring
	spool        *spool
	jobs         jobTable
	disk         diskGate
	admission    admission
	stopped      chan struct{}
	timers       []func(now int64, k sched.Key)
	nextTimer    int64
	sweeps       sweeps
	batches      *dedup.Cache[cursorKey, *batchIDs]
	bookmarks    *dedup.Cache[cursorKey, *segment.Bookmark]
	spoolOrder   sync.Mutex
	lastSpooled  int64
	spareTargets targetSet
	traceNames   traceNames
	history      history
	bootTime     int64
	timerSignal  chan struct{}
	quit         chan struct{}
	done         sync.WaitGroup
}
