package wire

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
