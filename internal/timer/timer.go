// Package timer delivers messages at a later time.
package timer

import (
	"queend"
	"queend/internal/deadletter"
	"queend/internal/engine"
	"queend/internal/produce"
	"queend/internal/state"
	"queend/internal/store"
)

// Service schedules and fires timers. It is safe for concurrent use.
type Service struct {
	*engine.Engine
	Signal chan struct{} // receives when Fire has work
}

func New(e *engine.Engine, st *store.Store, producer *produce.Service, deadLetters *deadletter.Service) *Service {
	return &Service{Engine: e, Signal: make(chan struct{}, 1)}
}

// Restore follows recovery.
func (svc *Service) Restore() {}

// Added is state.Observer.TimerAdded.
func (svc *Service) Added(firesAt int64) {}

// Wake is called when a switch has changed, or the broker begins to lead. The caller may hold the lock.
func (svc *Service) Wake() {}

// Fire fires the timers that are due. It runs on Signal, every second, and in Broker.Maintain.
func (svc *Service) Fire() error { return nil }

// Op is one operation.
type Op struct{ Queue string }

// Result is the result of one operation.
type Result struct{}

// Call is a list of checked operations. It is an engine.Rider.
type Call struct {
	Bytes int64 // what it adds to the log; 0 if it only cancels
}

// NewCall checks operations. The caller must call Release.
func (svc *Service) NewCall(tenant queend.ID, producer *string, ops []Op, inTransaction bool) (*Call, error) {
	return nil, engine.Refuse(engine.CodeBadRequest, "timers is not supported by this broker")
}

func (c *Call) Plan(rec *state.Record) (ready bool, err error) { return true, nil }
func (c *Call) Load() error                                    { return nil }
func (c *Call) Release()                                       {}

// Finish returns the results of a call that has committed. It runs without the lock.
func (c *Call) Finish() []Result { return nil }
