package linear

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrUndecided means that the checker has given up.
var ErrUndecided = errors.New("the checker did not decide")

// Unavailable reports whether Begin or Finish has failed only because a call got no result.
func Unavailable(err error) bool { return errors.Is(err, errUnsent) || errors.Is(err, errLost) }

// Calls returns how many calls have got a response, and how many have an unknown outcome.
func (c *Cell) Calls() (answered, lost int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range c.ops {
		if o.lost {
			lost++
		}
	}
	return len(c.ops) - lost, lost
}

// String lists all calls, with their times in milliseconds. The clients must have ended.
func (c *Cell) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s with %+v, from %s\n", c.queue, c.model, c.began.Format(time.RFC3339Nano))
	for _, o := range c.ops {
		fmt.Fprintf(&b, "%9.3f %9.3f %s\n", float64(o.call)/1000, float64(o.ended)/1000, o)
	}
	return b.String()
}

// CheckReplicated checks that the history of a cluster is linearizable, when the clients have ended.
// takeovers are the times at which a new leader began to serve.
func (c *Cell) CheckReplicated(takeovers []time.Time) error {
	var times []int64
	for _, at := range takeovers {
		times = append(times, at.Sub(c.began).Microseconds())
	}
	history, err := c.model.findOrder(replicated(c.ops, times))
	if err != nil {
		return fmt.Errorf("%s: %w", c.queue, err)
	}
	switch porcupine.CheckOperationsTimeout(c.model.porcupine(), history, checkLimit) {
	case porcupine.Unknown:
		return fmt.Errorf("%s: %w", c.queue, ErrUndecided)
	case porcupine.Illegal:
		return fmt.Errorf("%s: Porcupine rejects the order that was found", c.queue)
	}
	return nil
}

// replicated returns copies of the calls with the freedoms that a cluster has.
func replicated(ops []*op, takeovers []int64) (all []*op) {
	for _, recorded := range ops {
		o := *recorded
		o.late = slices.ContainsFunc(takeovers, func(at int64) bool { return at >= o.call })
		o.hungUp = o.lost // to the leader, a member that dies is a client that hangs up
		all = append(all, &o)
		for range o.hiddenAttempts(takeovers) {
			attempt := o
			attempt.lost, attempt.hungUp, attempt.got = true, true, math.MinInt32/2+int32(len(all))
			all = append(all, &attempt)
		}
	}
	return all
}

// hiddenAttempts returns how often a member may have repeated a pop after an unknown outcome. It does
// so only for pops that take a lease, under a new leader or after a silence of an election timeout.
// A member that stops also repeats a long poll, whose claim the leader may have made and undone (R11).
func (o *op) hiddenAttempts(takeovers []int64) (n int) {
	const silence = 900_000
	if o.kind != opPop || o.auto {
		return 0
	}
	for _, at := range takeovers {
		if o.call <= at && at <= o.ended {
			n++
		}
	}
	if o.ended-o.call >= silence {
		n = max(n, 1)
	}
	if o.patient && o.closed && len(o.runs) > 0 { // its own claim must not excuse an empty one
		n++
	}
	return n
}
