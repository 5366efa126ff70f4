package broker

import "queend/internal/timer"

// Requests and results of timers.
type (
	TimerOp     = timer.Op
	TimerResult = timer.Result
)
