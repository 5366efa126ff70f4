package state

// PresetJobs names the options of a queue for background jobs (P10).
const PresetJobs = "jobs"

// JobSettings returns those options. A queue that may not be parallel gets individual acks instead, so that
// completing one job never completes another.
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
		return append(retries, Setting{Name: "ackMode", Text: "individual"})
	}
	return append(retries, ParallelDelivery)
}

// ParallelDelivery is the option with which many workers get the messages without a partition at once.
var ParallelDelivery = Setting{Name: "delivery", Text: "parallel"}
