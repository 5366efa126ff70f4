package api

import "queend"

type changedPartition struct {
	ID       queend.ID `json:"id"`
	Name     string    `json:"name"`
	Last     int64     `json:"lastOffset"`
	LogStart int64     `json:"logStart"`
	At       *moment   `json:"lastWriteAt"`
}

type changedEntry struct {
	Queue      string             `json:"queue"`
	Partitions []changedPartition `json:"partitions"`
	Next       *string            `json:"next"`
	Error      string             `json:"error,omitempty" enum:"UNKNOWN_TOPIC_OR_PARTITION BAD_CURSOR"`
}

type changedAnswer struct {
	Degraded bool           `json:"safeTimeDegraded"`
	Safe     moment         `json:"safeTime"`
	Entries  []changedEntry `json:"entries"`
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
