package wire

// StreamQuery is a registered query of a stream processor.
type StreamQuery struct {
	ID          string  `json:"id"`
	Name        string  `json:"name"`
	SourceQueue string  `json:"sourceQueue"`
	SinkQueue   *string `json:"sinkQueue"`
	ConfigHash  string  `json:"configHash"`
	Rows        int     `json:"rows"` // of its state
	CreatedAt   Instant `json:"createdAt"`
	UpdatedAt   Instant `json:"updatedAt"`
}

// QueriesPage holds queries in the order of their names.
type QueriesPage struct {
	Queries   []StreamQuery `json:"queries"`
	Truncated bool          `json:"truncated"`
	NextAfter *string       `json:"nextAfter"` // null on the last page
}
