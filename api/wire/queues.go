package wire

import "encoding/json"

// QueuePurged is the result of a purge.
type QueuePurged struct {
	Success    bool   `json:"success"`
	Queue      string `json:"queue"`
	DryRun     bool   `json:"dryRun"`
	Messages   int64  `json:"messages"`
	Partitions int    `json:"partitions"`
	// Before is set by a dry run. A purge with this time spares what was pushed after the count.
	Before ExactInstant `json:"before,omitempty"`
	QueueTimers
}

// QueueTimers is the part of the response to a purge or a deletion that is about the queue's timers.
type QueueTimers struct {
	TimersCancelled int64  `json:"timersCancelled,omitempty"`
	TimersRemaining int64  `json:"timersRemaining,omitempty"` // they will push to the queue
	Warning         string `json:"warning,omitempty"`         // what the remaining ones will do
}

// QueueErased is the result of an erasure.
type QueueErased struct {
	Success     bool   `json:"success"`
	Queue       string `json:"queue"`
	DryRun      bool   `json:"dryRun"`
	Erasure     string `json:"erasure,omitempty"` // its id, for the status; empty after a dry run
	Partitions  int64  `json:"partitions"`        // that match, with or without messages
	Messages    int64  `json:"messages"`
	DeadLetters int64  `json:"deadLetters"`
	Timers      int64  `json:"timers"`  // with delayed messages
	Results     int64  `json:"results"` // results, errors and progress reports of jobs
	Traces      int64  `json:"traces"`
	Partial     bool   `json:"partial,omitempty"` // not all could be counted, and the removal may still go on
}

// ErasureStatus says how far an erasure is.
type ErasureStatus struct {
	Done    bool            `json:"done"`            // the data has left all files and all live offloaded objects
	Doing   string          `json:"doing,omitempty"` // what must be done before the members can begin
	Pending []ErasingMember `json:"pending"`         // those whose files may still hold the data
	// BucketUntil is when older backups will have left the bucket, if the erasure ends now. It is null without one.
	BucketUntil *Instant `json:"bucketUntil"`
}

// ErasingMember is a member of a cluster, or a single node, which has no ID and no Address.
type ErasingMember struct {
	ID        uint64 `json:"id,omitempty"` // not of a single node, like the address
	Address   string `json:"address,omitempty"`
	Reachable bool   `json:"reachable"`
	Doing     string `json:"doing,omitempty"`
}

// LettersReplayed is the outcome of a bulk replay.
type LettersReplayed struct {
	Success    bool  `json:"success"`
	Matched    int64 `json:"matched"`
	Replayed   int64 `json:"replayed"`
	Duplicates int64 `json:"duplicates"`
	Failed     int64 `json:"failed"`
	Remaining  int64 `json:"remaining"`
}

// Imported counts the items that an import created and those that already existed.
type Imported struct {
	Success     bool  `json:"success"`
	Groups      int   `json:"groups"`
	Cursors     int   `json:"cursors"`
	DeadLetters int   `json:"deadLetters"`
	Known       int   `json:"known"`
	Missed      int64 `json:"missed,omitempty"` // messages ahead of the new cursors that retention had removed already
	FlowKeys    int   `json:"flowKeys,omitempty"`
	TookOver    bool  `json:"tookOver,omitempty"` // the group has taken the place of the default group
}

// EraseRequest chooses the partitions to erase. Without Partition and Prefix it means all.
type EraseRequest struct {
	Partition *string `json:"partition,omitempty" body:"null filter"`
	Prefix    *string `json:"prefix,omitempty" body:"null filter"`
	DryRun    bool    `json:"dryRun,omitempty" body:"null"`
}

// PurgeRequest chooses the messages to purge.
type PurgeRequest struct {
	Timers    bool          `json:"timers,omitempty" body:"null"`
	Partition *string       `json:"partition,omitempty" body:"null filter"`
	Prefix    *string       `json:"prefix,omitempty" body:"null filter"`
	Before    *ExactInstant `json:"before,omitempty" body:"null filter" schema:"string"`
	DryRun    bool          `json:"dryRun,omitempty" body:"null"`
}

// ConfigureRequest sets the options of a queue.
type ConfigureRequest struct {
	Queue      string         `json:"queue"`
	Namespace  string         `json:"namespace,omitempty"`
	Task       string         `json:"task,omitempty"`
	Mode       string         `json:"mode,omitempty"`
	Preset     string         `json:"preset,omitempty"`
	Options    map[string]any `json:"options,omitzero" schema:"some options"`
	DryRun     bool           `json:"dryRun,omitempty"`
	RequireKey bool           `json:"requireKey,omitempty"` // refuse encryptionEnabled if the broker has no key
}

// ConfigureAnswer is the state of a queue after a ConfigureRequest.
type ConfigureAnswer struct {
	Configured  bool            `json:"configured"`
	DryRun      bool            `json:"dryRun,omitempty"`
	QueueID     string          `json:"queueId" schema:"uuid or null"`
	PartitionID *string         `json:"partitionId"`
	Queue       string          `json:"queue"`
	Namespace   string          `json:"namespace"`
	Task        string          `json:"task"`
	Storage     string          `json:"storage"`
	Options     json.RawMessage `json:"options" schema:"options"`
	Changed     []string        `json:"changed"`
	Warnings    []string        `json:"warnings"` // for example about a misspelled option
}

// QueuesPage lists queues.
type QueuesPage struct {
	Queues []QueueRow `json:"queues"`
}

// QueueRow is an entry in the list of queues (docs/rules/rules.md, S5).
type QueueRow struct {
	ID            string        `json:"id"`
	Name          string        `json:"name"`
	Namespace     string        `json:"namespace"`
	Task          string        `json:"task"`
	CreatedAt     string        `json:"createdAt" schema:"time"`
	Partitions    int64         `json:"partitions"`
	RetainedBytes int64         `json:"retainedBytes"`
	Segments      QueueSegments `json:"segments"`
	Messages      struct {
		Total      int64 `json:"total"`
		Pending    int64 `json:"pending"`
		Processing int64 `json:"processing"`
	} `json:"messages"`
}

// QueueSegments counts a queue's segment files and its messages.
type QueueSegments struct {
	Segments int   `json:"segments"`
	Messages int64 `json:"messages"`
}

// QueueDetailPage is a queue with its options and partitions. The broker streams its three parts.
type QueueDetailPage struct {
	QueueDetailHead
	Partitions []QueuePartition `json:"partitions"`
	QueueDetailTotals
}

// QueueDetailHead has the members before the partitions.
type QueueDetailHead struct {
	ID        string          `json:"id"`
	Name      string          `json:"name"`
	Namespace string          `json:"namespace"`
	Task      string          `json:"task"`
	CreatedAt string          `json:"createdAt" schema:"time"`
	Options   json.RawMessage `json:"options" schema:"options"`

	Annotations map[string]string `json:"annotations,omitempty"` // the SQS attributes and tags that are no options
}

// QueuePartition is a partition in the detail of its queue.
type QueuePartition struct {
	ID            string  `json:"id"`
	Name          string  `json:"name"`
	CreatedAt     string  `json:"createdAt" schema:"time"`
	Stats         Counts  `json:"stats"`
	OldestMessage *string `json:"oldestMessage" schema:"time or null"`
	NewestMessage *string `json:"newestMessage" schema:"time or null"`
}

// QueueDetailTotals has the members after the partitions.
type QueueDetailTotals struct {
	Totals         Counts `json:"totals"`
	RetainedBytes  int64  `json:"retainedBytes"`
	OffloadedBytes int64  `json:"offloadedBytes,omitempty"` // the part of RetainedBytes that is in the bucket
	Segments       int    `json:"segments"`
}

// QueueDeleted is the result of deleting a queue.
type QueueDeleted struct {
	Deleted bool   `json:"deleted"`
	Queue   string `json:"queue"`
	Existed bool   `json:"existed"`
	Message string `json:"message,omitempty"`
	QueueTimers
}

// DeadLettersPurged is the result of deleting the dead letters that match a filter.
type DeadLettersPurged struct {
	Success bool    `json:"success"`
	Deleted int     `json:"deleted"`
	Queue   string  `json:"queue"`
	Group   *string `json:"consumerGroup"`
	DryRun  bool    `json:"dryRun,omitempty"`
	Matched *int    `json:"matched,omitempty"` // how many a dry run would delete
}
