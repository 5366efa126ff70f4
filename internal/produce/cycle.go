package produce

// OneRequest returns the batch of one request that has stored messages through a PushPlan.
func OneRequest(messages uint64) Batch { return Batch{Requests: 1, messages: messages} }
