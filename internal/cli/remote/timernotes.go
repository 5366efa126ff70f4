package remote

import (
	"slices"
	"time"

	"queend/client"
	"queend/internal/cli/command"
)

// overdueAfter allows for the usual delay of a firing, and for a small difference between clocks.
const overdueAfter = 2 * time.Second

// pendingTimers sums up the timers of a queue. A failure is only noted, because the callers can
// do their job without the answer.
func (r *Remote) pendingTimers(queue string) (_ client.TimerQueue, found bool) {
	all, err := Read(r, r.TimerQueues)
	if err != nil {
		r.Note("it is not known whether queue %q has pending timers: %v", queue, err)
	}
	if i := slices.IndexFunc(all, func(q client.TimerQueue) bool { return q.Queue == queue }); i >= 0 {
		return all[i], true
	}
	return client.TimerQueue{}, false
}

// noteTimersStay warns of the timers that a command which empties a queue leaves behind.
func (r *Remote) noteTimersStay(queue string, n int64, consequence string) {
	if n > 0 {
		r.Explain("queue %q keeps %s; %s", queue, countTimers(n), consequence)
		r.Suggest("to list them, run", r.commandLine("timer list", nil, queue))
		r.Suggest("to cancel them, run", r.commandLine("timer cancel", []string{"-all"}, queue))
	}
}

// noteTimersDue says when the timers of a queue fire, or why they may have failed to.
func (r *Remote) noteTimersDue(queue string) {
	q, found := r.pendingTimers(queue)
	if !found {
		return
	}
	timers := command.Count(q.Timers, "pending timer")
	if time.Since(q.NextDeliverAt.Time()) < overdueAfter {
		r.Explain("queue %q has %s; the next is due at %s", queue, timers, q.NextDeliverAt)
		return
	}
	if h, err := Read(r, r.Health); err == nil && h.Report["held"] == true { // any role may ask this
		r.Explain("queue %q has %s, and the first is overdue since %s", queue, timers, q.NextDeliverAt)
		r.suggestRelease()
		return
	}
	r.Explain("queue %q has %s, and the first is overdue since %s. Timers wait while maintenance has -timers-fire disabled or -push on, "+
		"while the disk is nearly full, and while the queue is at maxMessages or maxBytes", queue, timers, q.NextDeliverAt)
	r.Suggest("to see the switches, run", r.commandLine("maintenance", nil))
	r.Suggest("to see the errors of the timers, run", r.commandLine("timer list", nil, queue))
}
