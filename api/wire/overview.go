package wire

// OverviewPage holds the totals of the whole broker.
type OverviewPage struct {
	Queues     int           `json:"queues"`
	Partitions int           `json:"partitions"`
	Namespaces int           `json:"namespaces"`
	Tasks      int           `json:"tasks"`
	Messages   Counts        `json:"messages"`
	Lag        OverviewLag   `json:"lag"`
	Throughput OverviewRates `json:"throughput"`
	At         Instant       `json:"timestamp"`
	Age        int           `json:"statsAge"` // always 0: nothing is cached
}

// Counts are the message counts by state. Failed is always null, because a failed message is either
// pending again or a dead letter.
type Counts struct {
	Total      int64  `json:"total"`
	Pending    int64  `json:"pending"`
	Processing int64  `json:"processing"`
	Completed  int64  `json:"completed"`
	Failed     *int64 `json:"failed"`
	DeadLetter int64  `json:"deadLetter"`
}

// OverviewLag summarizes the lag of all groups on all partitions.
type OverviewLag struct {
	Time   Distribution `json:"time"`
	Offset Distribution `json:"offset"`
}

// OverviewRates are averages over the last five minutes.
type OverviewRates struct {
	IngestedPerSecond  Rounded `json:"ingestedPerSecond"`
	ProcessedPerSecond Rounded `json:"processedPerSecond"`
}

// Distribution summarizes a set of values.
type Distribution struct {
	Avg    Rounded `json:"avg"`
	Median Rounded `json:"median"`
	Min    Rounded `json:"min"`
	Max    Rounded `json:"max"`
}

// WorkloadRow counts the messages pushed to and popped from a queue in a period.
type WorkloadRow struct {
	QueueName    string `json:"queueName"`
	Namespace    string `json:"namespace"`
	Task         string `json:"task"`
	PushMessages int64  `json:"pushMessages"`
	PopMessages  int64  `json:"popMessages"`
	Acked        int64  `json:"ackMessages"`
	Lags
	Partitions int `json:"partitionCount"`
}

// Lags has the age of messages at delivery. Both values are null if none was delivered.
type Lags struct {
	Avg *Rounded `json:"avgLagMs"`
	Max *Rounded `json:"maxLagMs"`
}
