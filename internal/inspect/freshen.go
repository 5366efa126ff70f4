package inspect

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"queend/internal/engine"
	"queend/internal/state"
)

// A console asks for the backlog every few seconds, for as long as it is open. What that may cost is
// rationed for the whole broker, however many queues change and however many consoles ask.
const (
	firstMeasurements = 500 * state.Millisecond // how long a report waits for queues without a measurement
	visitsPerMicro    = 10                      // visits per microsecond, to estimate what fits into that time
	smallQueue        = 50_000                  // a queue that takes more visits is measured in the background
	earnVisitEvery    = 20                      // microseconds to earn one visit: at most 0.5% of a core
	savedVisits       = 200_000                 // the most visits that an allowance saves up
)

// allowance is a token bucket of visits. It may go into debt, so that a queue of any size has its turn.
type allowance struct {
	spent int64 // visits that have not been earned back
	at    int64
}

// earn reduces spent by the visits that the time since the last call has earned.
func (a *allowance) earn(now int64) {
	a.spent, a.at = max(a.spent-max(now-a.at, 0)/earnVisitEvery, 0), now
}

// ration decides which queues the reports of Backlog measure.
type ration struct {
	mu           sync.Mutex // taken before the state lock
	small, large allowance  // one for small queues and one for large ones, which must not starve the small
	background   []*state.Queue
	running      bool // the queues in background are being measured
}

// freshen measures outdated queues as far as the ration allows, and leaves large ones to
// RefreshGauges. A small queue that the caller has asked for by name is always measured.
func (svc *Service) freshen(outdated []outdatedQueue, named bool) {
	if len(outdated) == 0 {
		return
	}
	r, began := &svc.ration, svc.engine.Config.Now()
	slices.SortFunc(outdated, func(x, y outdatedQueue) int { return cmp.Compare(y.urgency(began), x.urgency(began)) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.small.earn(began)
	r.large.earn(began)
	var later []*state.Queue
	for _, o := range outdated {
		switch {
		case o.last == nil:
			budget := (began + firstMeasurements - svc.engine.Config.Now()) * visitsPerMicro
			if o.visits > budget || !svc.measureWithin(o.queue, &budget) {
				later = append(later, o.queue)
			}
		case o.cost() > smallQueue:
			if !r.running && r.background == nil && r.large.spent < savedVisits {
				r.large.spent += o.cost()
				later = append(later, o.queue)
			}
		case named || r.small.spent < savedVisits:
			budget := int64(savedVisits)
			if !svc.measureWithin(o.queue, &budget) {
				later = append(later, o.queue)
			}
			if !named {
				r.small.spent += savedVisits - budget
			}
		}
	}
	if later != nil && !r.running && r.background == nil {
		r.background = later
		engine.Notify(svc.Signal)
	}
}

// measureWithin reports whether a queue could be measured. If not, the background tries again and
// reports the error.
func (svc *Service) measureWithin(q *state.Queue, budget *int64) bool {
	_, err := svc.measure(engine.Request, q, budget)
	return err == nil
}

// cost is the number of visits that a measurement is likely to take, reads included.
func (o *outdatedQueue) cost() int64 { return max(o.visits, o.last.visits) }

// urgency is highest for the queues without a measurement, the smallest first. The others take
// turns, at intervals in proportion to their cost.
func (o *outdatedQueue) urgency(now int64) float64 {
	if o.last == nil {
		return math.MaxFloat64 / float64(o.visits)
	}
	return float64(now-o.last.at) / float64(o.cost())
}

// measureLeftovers measures the queues that freshen has left to the background.
func (svc *Service) measureLeftovers() {
	r := &svc.ration
	r.mu.Lock()
	queues := r.background
	r.background, r.running = nil, queues != nil
	r.mu.Unlock()
	for i := 0; i < len(queues) && !svc.engine.Tasks.Stopping(); i++ {
		var current bool // a report may have measured it meanwhile
		svc.engine.LockedFor(engine.TaskGauges, func() {
			current = svc.holds(svc.measured[queues[i].ID], queues[i], svc.engine.Now())
		})
		if !current {
			svc.measureInBackground(queues[i])
		}
	}
	r.mu.Lock()
	r.running = false
	r.mu.Unlock()
}
