package wire

// TimerQueue sums up the pending timers of a queue, which need not exist yet.
type TimerQueue struct {
	Queue         string  `json:"queue"`
	Timers        int64   `json:"timers"`
	NextDeliverAt Instant `json:"nextDeliverAt"`
	// EncryptionEnabled is the option of the queue. For a deleted queue it says how a timer will create it again.
	EncryptionEnabled bool `json:"encryptionEnabled,omitempty"`
}

// TimerQueues lists the queues that have timers.
type TimerQueues struct {
	Queues []TimerQueue `json:"queues"`
}

// TimersCancelled is the result of cancelling many timers.
type TimersCancelled struct {
	Queue     string `json:"queue"`
	DryRun    bool   `json:"dryRun"`
	Cancelled int64  `json:"cancelled"`
	Remaining int64  `json:"remaining"` // the other timers of the queue
	// Before is set by a dry run. A selection with this time spares the timers created after the count.
	Before ExactInstant `json:"before,omitempty"`
}
