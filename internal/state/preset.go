package state

// PresetJobs names the options of a queue for background jobs (P10).
const PresetJobs = "jobs"

// JobSettings returns those options. A queue that may not be parallel gets only those for retries.
func JobSettings(mayBeParallel bool) []Setting {
	retries := []Setting{
		{Name: "retryScope", Text: "message"}, // for the ordered partitions of the queue
		{Name: "retryLimit", Int: 10},
		{Name: "maxDeliveries", Int: 5},
		{Name: "redeliveryDelayMs", Int: 1000},
		{Name: "redeliveryDelayMaxMs", Int: 300_000},
		{Name: "redeliveryJitterPercent", Int: 25},
	}
	if !mayBeParallel {
		return retries
	}
	return append(retries, ParallelDelivery)
}

// ParallelDelivery is the option with which many workers get the messages without a partition at once.
var ParallelDelivery = Setting{Name: "delivery", Text: "parallel"}
