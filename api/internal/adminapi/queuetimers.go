package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/timer"
)

// settleTimers cancels the selected timers, or only counts those of the queue. It comes before the purge
// or deletion, so that no timer fires into the emptied queue (T33).
//
// before is that of a dry run of the cancel.
func settleTimers(
	ctx context.Context, r *httpx.Request, cancel bool, s timer.Selection, effect string,
) (out wire.QueueTimers, before int64, err error) {
	var res timer.Cancellation
	if cancel {
		res, err = r.Broker.Timers.CancelMany(ctx, s)
	} else {
		res.Remaining, err = r.Broker.Timers.Count(ctx, s.Tenant, s.Queue, "")
	}
	out = wire.QueueTimers{TimersCancelled: int64(res.Cancelled), TimersRemaining: int64(res.Remaining)}
	if out.TimersRemaining > 0 {
		out.Warning = "timers or delayed messages remain, and " + effect + " when they are due"
	}
	return out, res.Before, err
}
