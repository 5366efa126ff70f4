package wire

// Holder says who a worker is. A field is null if the broker does not know it.
type Holder struct {
	Worker  *string `json:"worker"` // the name that its pops give
	Address *string `json:"address"`
	Subject *string `json:"subject"` // of its token
}

// LiveLease is a live lease on one partition. A lease on several has one for each.
type LiveLease struct {
	ID        string `json:"leaseId"`
	Queue     string `json:"queue"`
	Group     string `json:"consumerGroup"`
	Partition string `json:"partition"`
	Holder
	Since    Instant `json:"since"`
	Until    Instant `json:"until"`
	Offset   int64   `json:"offset"` // of its first message
	Messages int64   `json:"messages"`
	Attempt  int64   `json:"deliveryAttempt"`
}

// LeasesPage is one page of leases.
type LeasesPage struct {
	Leases    []LiveLease `json:"leases"`
	NextAfter *string     `json:"nextAfter"` // null on the last page
}

// GroupWorker is one worker of one group on one queue.
type GroupWorker struct {
	Queue string `json:"queue"`
	Group string `json:"consumerGroup"`
	Holder
	LastPollAt       *Instant `json:"lastPollAt"`
	Waiting          int      `json:"waiting"` // pops that wait for messages
	Leases           int      `json:"leases"`
	OldestLeaseSince *Instant `json:"oldestLeaseSince"`
	ExpiredLeases    int64    `json:"expiredLeases"`
}

// WorkersPage is one page of workers.
type WorkersPage struct {
	Workers   []GroupWorker `json:"workers"`
	NextAfter *string       `json:"nextAfter"` // null on the last page
}
