package api

// positionOperation is a position in a transaction.
type positionOperation struct {
	Queue     string   `json:"queue"`
	Group     string   `json:"consumerGroup"`
	Partition anything `json:"partition,omitempty"`
	Offset    *int64   `json:"offset"`
	Metadata  *string  `json:"metadata,omitempty"`
	Mode      *string  `json:"subscriptionMode,omitempty"`
}

type positionEntry struct {
	Queue     string   `json:"queue"`
	Partition anything `json:"partition,omitempty"`
}

type positionsBody struct {
	Group   string           `json:"consumerGroup"`
	Entries *[]positionEntry `json:"entries,omitempty"`
}

type storedPosition struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	Offset    *int64 `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`
}

type positionsAnswer struct {
	Group   string           `json:"consumerGroup"`
	Entries []storedPosition `json:"entries"`
}
