package consume

import (
	"errors"

	"queend/internal/engine"
)

// Riders are the parts of a transaction that follow its acks and pushes (X3).
type Riders struct {
	Positions []Position
	others    []engine.Rider
	bytes     int64
}

// Add adds a rider after the earlier ones. bytes is what it needs of the write budget. A rider that
// needs none also works on a full disk.
func (r *Riders) Add(rider engine.Rider, bytes int64) {
	r.others, r.bytes = append(r.others, rider), r.bytes+bytes
}

// size is what the riders need of the write budget. A position without metadata needs none, like an ack.
func (r *Riders) size() int64 {
	size := r.bytes
	for i := range r.Positions {
		size += int64(len(r.Positions[i].Metadata))
	}
	return size
}

func (r *Riders) empty() bool { return len(r.Positions)+len(r.others) == 0 }

// planRiders adds the riders to the record, which has the acks and the pushes. The first that
// fails gives the reason (X7).
func (x *transaction) planRiders() (reason, text string, err error) {
	err = x.planPositions()
	for _, rider := range x.riders.others {
		if err == nil && x.ready {
			x.ready, err = rider.Plan(x.rec)
		}
	}
	if rollback, ok := errors.AsType[*engine.Rollback](err); ok {
		x.ready = true
		return rollback.Reason, rollback.Text, nil
	}
	return "", "", err
}

// load reads what the acks, the pushes and the riders need.
func (x *transaction) load() error {
	for _, rider := range x.riders.others {
		if err := rider.Load(); err != nil {
			return err
		}
	}
	return x.ackPlan.load()
}
