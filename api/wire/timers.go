package wire

import "time"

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

// TimerSelection chooses the timers to cancel.
type TimerSelection struct {
	Prefix   string        `json:"prefix,omitempty" body:"null filter"`
	Contains string        `json:"contains,omitempty" body:"null filter"`
	Before   *ExactInstant `json:"before,omitempty" body:"null filter" schema:"string"`
	DryRun   bool          `json:"dryRun,omitempty" body:"null"`
}

// TimerToFire names the timer to fire now.
type TimerToFire struct {
	Key string `json:"timerKey" body:"null"`
}

// TimerOperation schedules or cancels a timer, in a batch or a transaction.
type TimerOperation struct {
	Op            string            `json:"op" enum:"schedule reschedule cancel"`
	Queue         string            `json:"queue"`
	Key           string            `json:"timerKey"`
	TransactionID string            `json:"txn,omitempty"`
	DelayMs       *float64          `json:"delayMs,omitempty"`
	DueInstant    time.Time         `json:"dueInstant,omitzero" schema:"string"`
	Payload       []byte            `json:"payload,omitzero" schema:"string"`
	Partition     string            `json:"partition,omitempty" body:"null"`
	Zstd          bool              `json:"payloadZstd,omitempty"`
	Encrypted     bool              `json:"encrypted,omitempty"`
	Headers       map[string]string `json:"headers,omitempty"`
	Priority      int               `json:"priority,omitempty" schema:"any"` // only a queue with priorities checks it
	TTLSeconds    int               `json:"ttlSeconds,omitempty"`
	Cron          string            `json:"cron,omitempty"`
	TimeZone      string            `json:"timeZone,omitempty"`
	Preset        string            `json:"preset,omitempty" enum:"jobs"`
	Follow        bool              `json:"follow,omitempty"`
}
