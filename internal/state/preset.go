package state

// PresetJobs names the options of a queue for background jobs (P10).
const PresetJobs = "jobs"

// JobSettings returns those options. hasParallel is as for Unordered.
func JobSettings(hasParallel bool) []Setting {
	return []Setting{
		Unordered(hasParallel),
		{Name: "retryScope", Text: "message"}, // for the ordered partitions of the queue
		{Name: "retryLimit", Int: 10},
		{Name: "maxDeliveries", Int: 5},
		{Name: "redeliveryDelayMs", Int: 1000},
		{Name: "redeliveryDelayMaxMs", Int: 300_000},
		{Name: "redeliveryJitterPercent", Int: 25},
	}
}

// Unordered returns the option with which many workers get the messages without a partition at once. hasParallel says
// that the broker, or the whole cluster, is new enough for the option delivery.
func Unordered(hasParallel bool) Setting {
	if hasParallel {
		return Setting{Name: "delivery", Text: "parallel"}
	}
	return Setting{Name: "spreadPartitions", Int: 10_000}
}
