package timers

import (
	"queend/api/internal/httpx"
	"queend/broker"
)

// Changes returns the administrative changes of a call, or those that it has attempted if it failed.
// They are those of an operator, and the cancel of a recurring timer by anybody, which ends a job for good.
func Changes(r *httpx.Request, ops []broker.TimerOp, results []broker.TimerResult, err error) (changes []httpx.Change) {
	byOperator := r.ByOperator()
	for i := range ops {
		op, res := &ops[i], broker.TimerResult{}
		if err == nil {
			res = results[i]
		}
		if res.Status == broker.TimerAbsent || !byOperator && res.Cron == "" {
			continue
		}
		change := httpx.Change{Action: "timer.schedule", Queue: op.Queue, Details: map[string]any{"timerKey": op.Key}}
		cron := op.Cron
		if op.Cancel {
			change.Action, cron = "timer.cancel", res.Cron
		} else if err == nil {
			change.Details["status"] = res.Status
			change.Details["deliverAt"] = formatTime(res.DeliverAt)
		}
		if cron != "" {
			change.Details["cron"] = httpx.ShortDetail(cron)
		}
		changes = append(changes, change)
	}
	return changes
}
