package timerapi

import (
	"queend/api/internal/httpx"
	"queend/internal/timer"
)

// Changes returns the administrative changes of a call, or those that it has attempted if it failed.
// They are those of an operator, and the cancel of a recurring timer by anybody, which ends a job for good.
func Changes(r *httpx.Request, ops []timer.Op, results []timer.Result, err error) (changes []httpx.Change) {
	byOperator := r.ByOperator()
	for i := range ops {
		op, res := &ops[i], timer.Result{}
		if results != nil { // also after an error, if only the wait for the disk has failed
			res = results[i]
		}
		if err == nil && res.Status == timer.Absent || !byOperator && res.Cron == "" {
			continue
		}
		details := map[string]any{"timerKey": httpx.ShortDetail(op.Key)}
		change := httpx.Change{Action: "timer.schedule", Queue: op.Queue, Details: details}
		cron := op.Cron
		if op.Cancel {
			change.Action, cron = "timer.cancel", res.Cron
		} else if err == nil {
			details["status"] = res.Status
			details["deliverAt"] = formatTime(res.DeliverAt)
		}
		if cron != "" {
			details["cron"] = httpx.ShortDetail(cron)
		}
		changes = append(changes, change)
	}
	return changes
}
