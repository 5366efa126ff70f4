package timer

import (
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// Service runs the timers of all tenants. It is safe for concurrent use.
type Service struct {
	engine      *engine.Engine
	state       *state.State
	store       *store.Store
	producer    *produce.Service
	deadLetters *deadletter.Service

	// Signal receives when Fire has work.
	Signal chan struct{}

	firing    sync.Mutex // held during Fire, and taken before the state lock
	cleanupAt int64      // when Fire next looks for unused partitions; firing guards it
	rewindAt  int64      // when to repeat a rewind that could not read a body, or 0; firing guards it
	wheelKind uint8

	compacting sync.Mutex                    // held during Compact, and taken before firing
	compactAt  int64                         // when Compact may next run; compacting guards this and the next two
	vacated    cuts                          // what the last round emptied, and the next one removes
	unmovable  map[queend.PartitionID]stored // a timer whose unreadable body blocks the partition

	// The state lock guards the rest.
	armedAt  int64                   // when the wheel sends the next Signal, or Never
	full     map[state.QueueKey]hold // the queues whose timers wait for room
	counters Counters

	rewindFrom *state.Key // where the rewind continues; nil if there is none
}

// New returns a Service. Call Restore after recovery.
func New(e *engine.Engine, st *store.Store, producer *produce.Service, deadLetters *deadletter.Service) *Service {
	svc := &Service{
		engine: e, state: e.State, store: st, producer: producer, deadLetters: deadLetters,
		Signal: make(chan struct{}, 1), armedAt: state.Never, full: map[state.QueueKey]hold{},
		unmovable: map[queend.PartitionID]stored{},
	}
	svc.wheelKind = e.Wheel.Register(svc.onWheel)
	return svc
}

// Restore makes the overdue timers fire, and sets the wheel for the others. It also completes a rewind
// that the last broker may have begun.
func (svc *Service) Restore() { svc.ClockStepped() }

// Counters count what this process has done since it started.
type Counters struct {
	Scheduled      uint64 // including reschedules and delayed pushes
	Cancelled      uint64
	Fired          uint64 // firings that stored a message
	Duplicates     uint64 // firings whose transaction id was in the dedup window
	FailedAttempts uint64
	DeadLetters    uint64
}

// Stats describe the timers of all tenants.
type Stats struct {
	Pending  int
	Lateness int64 // microseconds since the first timer should have fired; 0 if none is overdue
	Counters
}

// Stats takes constant time.
func (svc *Service) Stats() (s Stats) {
	svc.engine.Locked(func() {
		s.Pending, s.Counters = svc.state.Timers.Len(), svc.counters
		s.Scheduled += svc.producer.DelayedItems
		for firesAt, t := range svc.state.FirstTimers() {
			s.Lateness = max(svc.engine.Now()-max(firesAt, t.Created), 0)
			break
		}
	})
	return s
}
