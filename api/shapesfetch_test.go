package api

import "queend"

type fetchMarks struct {
	End   int64  `json:"highWatermark"`
	Start int64  `json:"logStartOffset"`
	Error string `json:"error,omitempty" enum:"UNKNOWN_TOPIC_OR_PARTITION OFFSET_OUT_OF_RANGE OFFSET_DIVERGED"`
}

type fetchRecord struct {
	Offset      int64    `json:"offset"`
	Transaction string   `json:"transactionId"`
	Payload     anything `json:"payload"`
	At          moment   `json:"ts"`
	Headers     object   `json:"headers,omitempty"`
	OriginalID  string   `json:"originalId,omitempty"`
	OriginalTxn string   `json:"originalTransactionId,omitempty"`
	Priority    int64    `json:"priority,omitempty"`
	Expires     moment   `json:"expiresAt,omitempty"`
}

type fetchedEntry struct {
	Queue     string        `json:"queue"`
	Partition string        `json:"partition"`
	Records   []fetchRecord `json:"records"`
	fetchMarks
}

type fetchAnswer struct {
	Entries []fetchedEntry `json:"entries"`
}

type foundEntry struct {
	Queue     string  `json:"queue"`
	Partition string  `json:"partition"`
	Offset    *int64  `json:"offset"`
	At        *moment `json:"ts"`
	fetchMarks
}

type offsetsAnswer struct {
	Entries []foundEntry `json:"entries"`
}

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
