package state

import "slices"

// Option is all that the program knows about one option of a queue. Parsing, storage, the help of
// the command, the manual's tables, the OpenAPI document and the console's form follow from it.
type Option struct {
	Name    string
	Section string // one of Sections
	Title   string // the label in a form
	Help    string // full sentences of plain text
	Format  int    // the data format that the option needs once it is set

	// One of these is set, except for the labels, which are texts.
	Number func(*Options) *int64
	Toggle func(*Options) *bool
	Text   func(*Options) *string

	Unit    string   // of a number
	Max     int64    // if not 0, the highest number
	Clamped bool     // a number out of range is moved into it instead of being refused
	Words   []string // if set, the API has these two words for the toggle instead of false and true

	// Replacement is set for an option that is only read from stored data. Requests cannot set it, and do not see it.
	Replacement string

	hidden bool // not in Queen's API, so responses show it only when it was sent or is set
}

// Of returns the value of an option of OptionTable.
func (o *Option) Of(in *Options) any {
	switch {
	case o.Number != nil:
		return *o.Number(in)
	case o.Toggle != nil:
		return *o.Toggle(in)
	}
	return *o.Text(in)
}

// The units that the commands accept in other spellings too, such as 2m or 512MiB.
const (
	UnitSeconds      = "seconds"
	UnitMilliseconds = "milliseconds"
	UnitBytes        = "bytes"
)

const (
	sectionRetries     = "Leases and retries"
	sectionDeadLetters = "Dead letters"
	sectionDelivery    = "Delivery"
	sectionLimits      = "Limits"
	sectionRetention   = "Retention"
	sectionOther       = "Encryption and labels"

	// WithoutEffect is the section of the options that are only stored, because Queen's clients send them.
	WithoutEffect = "Without effect"
)

// Sections lists the sections of the options that have an effect, in the order in which people read them.
var Sections = []string{
	sectionRetries, sectionDeadLetters, sectionDelivery, sectionLimits, sectionRetention, sectionOther,
}

// OptionsIn returns the options and labels of the sections, in their order.
func OptionsIn(sections ...string) (found []Option) {
	for _, section := range sections {
		for _, o := range slices.Concat(OptionTable, labelTable) {
			if o.Section == section {
				found = append(found, o)
			}
		}
	}
	return found
}

// labelTable lists the two settings of a queue that are stored beside its Options.
var labelTable = []Option{
	{Name: "namespace", Section: sectionOther, Title: "Namespace", Help: "The first label by which a pop can discover the queue."},
	{Name: "task", Section: sectionOther, Title: "Task", Help: "The second label by which a pop can discover the queue."},
}

// OptionTable lists every option. Its order is that of the configure response (S5) and of the
// encoding on disk, so a new option goes at the end. Its default must be zero, because that is what
// queues in existing data directories will have. It needs a format that no release has, because an
// older version would silently ignore it.
var OptionTable = []Option{
	{Name: "leaseTime", Section: sectionRetries, Title: "Lease time", Format: 1,
		Number: func(o *Options) *int64 { return &o.LeaseTime }, Unit: UnitSeconds,
		Help: "How long a worker may hold messages, unless its pop sends leaseSeconds. 0 means 60."},
	{Name: "retryLimit", Section: sectionRetries, Title: "Retries", Format: 1,
		Number: func(o *Options) *int64 { return &o.RetryLimit }, Unit: "times",
		Help: "How often a failed message is tried again before it is given up."},
	{Name: "deadLetterQueue", Section: sectionDeadLetters, Title: "Keep dead letters", Format: 1,
		Toggle: func(o *Options) *bool { return &o.DeadLetterQueue },
		Help:   "A message that is given up becomes a dead letter."},
	{Name: "dlqAfterMaxRetries", Section: sectionDeadLetters, Title: "Keep them after the last retry", Format: 1,
		Toggle: func(o *Options) *bool { return &o.DLQAfterMaxRetries },
		Help:   "Has the same effect as deadLetterQueue. The message is dropped only if both are off."},
	{Name: "delayedProcessing", Section: sectionDelivery, Title: "Delay", Format: 1,
		Number: func(o *Options) *int64 { return &o.DelayedProcessing }, Unit: UnitSeconds,
		Help: "No message is delivered before it is this old."},
	{Name: "windowBuffer", Section: sectionDelivery, Title: "Collect for", Format: 1,
		Number: func(o *Options) *int64 { return &o.WindowBuffer }, Unit: UnitSeconds,
		Help: "A partition collects messages for this long, so that they are delivered together."},
	{Name: "retentionEnabled", Section: sectionRetention, Title: "Retention", Format: 1,
		Toggle: func(o *Options) *bool { return &o.RetentionEnabled },
		Help:   "Turns on retentionSeconds and completedRetentionSeconds."},
	{Name: "retentionSeconds", Section: sectionRetention, Title: "Remove all messages after", Format: 1,
		Number: func(o *Options) *int64 { return &o.RetentionSeconds }, Unit: UnitSeconds,
		Help: "Removes messages older than this, whether or not they were consumed. 0 turns it off."},
	{Name: "completedRetentionSeconds", Section: sectionRetention, Title: "Remove consumed messages after", Format: 1,
		Number: func(o *Options) *int64 { return &o.CompletedRetentionSeconds }, Unit: UnitSeconds,
		Help: "Removes messages older than this once every group has consumed them. 0 turns it off."},
	{Name: "maxWaitTimeSeconds", Section: sectionRetention, Title: "Longest wait", Format: 1,
		Number: func(o *Options) *int64 { return &o.MaxWaitTimeSeconds }, Unit: UnitSeconds,
		Help: "Like retentionSeconds, but does not need retentionEnabled."},
	{Name: "minPopWaitTime", Section: sectionDelivery, Title: "Fill batches for", Format: 1,
		Number: func(o *Options) *int64 { return &o.MinPopWaitTime }, Unit: UnitMilliseconds, Max: MaxPopTimeoutMS, Clamped: true,
		Help: "A long poll that finds less than its batch waits once, for up to this long, for more."},
	{Name: "encryptionEnabled", Section: sectionOther, Title: "Encrypt", Format: 1,
		Toggle: func(o *Options) *bool { return &o.EncryptionEnabled },
		Help:   "Encrypts the payloads, traces and error texts that are stored from now on, if the broker has a key."},
	{Name: "dedupWindowSeconds", Section: sectionDelivery, Title: "Detect duplicates for", Format: 1,
		Number: func(o *Options) *int64 { return &o.DedupWindowSeconds }, Unit: UnitSeconds, Clamped: true,
		Help: "How long a partition treats a transaction id that it has seen as a duplicate. 0 turns it off."},
	{Name: "priority", Section: sectionOther, Title: "Priority among queues", Format: 1,
		Number: func(o *Options) *int64 { return &o.Priority }, Unit: "points",
		Help: "A discovery pop with byPriority=true serves the queues with a higher value first. Other pops ignore it."},
	{Name: "maxSize", Section: WithoutEffect, Format: 1,
		Number: func(o *Options) *int64 { return &o.MaxSize },
		Help:   "Use maxMessages."},
	{Name: "retryDelay", Section: WithoutEffect, Format: 1,
		Number: func(o *Options) *int64 { return &o.RetryDelay }, Unit: UnitMilliseconds,
		Help: "Use redeliveryDelayMs. While that is 0, QUEEN_API_DEFAULTS=2 makes this the retry delay."},
	{Name: "ttl", Section: WithoutEffect, Format: 1,
		Number: func(o *Options) *int64 { return &o.TTL }, Unit: UnitSeconds,
		Help: "Use ttlSeconds on a message, or maxWaitTimeSeconds."},
	{Name: "redeliveryDelayMs", Section: sectionRetries, Title: "Retry delay", Format: 1, hidden: true,
		Number: func(o *Options) *int64 { return &o.RedeliveryDelayMS }, Unit: UnitMilliseconds,
		Help: "How long a partition waits after a failure."},
	{Name: "redeliveryDelayMaxMs", Section: sectionRetries, Title: "Longest retry delay", Format: 1, hidden: true,
		Number: func(o *Options) *int64 { return &o.RedeliveryDelayMaxMS }, Unit: UnitMilliseconds,
		Help: "The retry delay doubles with each failure up to this. With 0 it stays the same."},
	{Name: "maxDeliveries", Section: sectionRetries, Title: "Delivery limit", Format: 1, hidden: true,
		Number: func(o *Options) *int64 { return &o.MaxDeliveries }, Unit: "times",
		Help: "Gives up a message that is delivered this often without an ack. 0 means no limit."},
	{Name: "requireLease", Section: sectionRetries, Title: "Require a lease", Format: 1, hidden: true,
		Toggle: func(o *Options) *bool { return &o.RequireLease },
		Help:   "Rejects acks that do not name their lease."},
	{Name: "retryScope", Section: sectionRetries, Title: "Retries count for each", Format: 2, hidden: true,
		Toggle: func(o *Options) *bool { return &o.RetryPerMessage }, Words: []string{"partition", "message"},
		Help: `With "partition", the messages of a partition share the retries. With "message", each has its own.`},
	{Name: "maxMessages", Section: sectionLimits, Title: "Largest backlog", Format: 2, hidden: true,
		Number: func(o *Options) *int64 { return &o.MaxMessages }, Unit: "messages",
		Help: "The most messages that may wait for the slowest group. 0 means no limit."},
	{Name: "maxBytes", Section: sectionLimits, Title: "Largest backlog in bytes", Format: 2, hidden: true,
		Number: func(o *Options) *int64 { return &o.MaxBytes }, Unit: UnitBytes,
		Help: "The most storage that the backlog may take, with ids and headers. 0 means no limit."},
	{Name: "overflow", Section: sectionLimits, Title: "When it is full", Format: 2, hidden: true,
		Toggle: func(o *Options) *bool { return &o.DropOldest }, Words: []string{"reject", "dropOldest"},
		Help: `At a limit, "reject" refuses pushes with 429, and "dropOldest" removes the oldest waiting messages.`},
	{Name: "deadLetterRetentionSeconds", Section: sectionDeadLetters, Title: "Remove dead letters after", Format: 2, hidden: true,
		Number: func(o *Options) *int64 { return &o.DeadLetterRetentionSeconds }, Unit: UnitSeconds,
		Help: "Removes dead letters this long after their failure. 0 keeps them."},
	{Name: "redeliveryJitterPercent", Section: sectionRetries, Title: "Retry jitter", Format: 5, hidden: true,
		Number: func(o *Options) *int64 { return &o.RedeliveryJitterPercent }, Unit: "percent", Max: 100,
		Help: "Lengthens each retry delay by a random share of up to this, so that retries spread out."},
	{Name: "spreadPartitions", Format: 5, Number: func(o *Options) *int64 { return &o.SpreadPartitions },
		Replacement: `"delivery":"parallel"`},
	{Name: "priorities", Section: sectionDelivery, Title: "Priorities", Format: 5, hidden: true,
		Toggle: func(o *Options) *bool { return &o.Priorities },
		Help:   "Messages may have a priority from 0 to 9, and the partition with the highest is served first."},
	{Name: "onExpiry", Section: sectionDeadLetters, Title: "When a message expires", Format: 5, hidden: true,
		Toggle: func(o *Options) *bool { return &o.FileExpired }, Words: []string{"drop", "deadLetter"},
		Help: `A message whose ttlSeconds have passed is skipped with "drop", and becomes a dead letter with "deadLetter".`},
	{Name: "ackMode", Section: sectionRetries, Title: "Acks are", Format: 5, hidden: true,
		Toggle: func(o *Options) *bool { return &o.AckIndividually }, Words: []string{"cumulative", "individual"},
		Help: `With "cumulative", completing a message completes all before it in its partition. With "individual", it completes only that one.`},
	{Name: "offloadAfterSeconds", Section: sectionRetention, Title: "Move to the bucket after", Format: 5, hidden: true,
		Number: func(o *Options) *int64 { return &o.OffloadAfterSeconds }, Unit: UnitSeconds,
		Help: "Moves consumed messages older than this and than dedupWindowSeconds to the bucket. They stay readable, and may outlive their retention by a day. 0 turns it off."},
	{Name: "delivery", Section: sectionDelivery, Title: "Messages without a partition are", Format: 6,
		Toggle: func(o *Options) *bool { return &o.Parallel }, Words: []string{"ordered", "parallel"}, hidden: true,
		Help: `With "parallel", each message without a partition is a job with its own lease and retries.`},
	{Name: "partitionIdleSeconds", Section: sectionRetention, Title: "Remove empty partitions after",
		Format: 6, hidden: true,
		Number: func(o *Options) *int64 { return &o.PartitionIdleSeconds }, Unit: UnitSeconds,
		Help: "Removes an empty partition that has been unused for this long. 0 means 15 minutes in a queue for jobs " +
			"or of the SQS API, and otherwise PARTITION_CLEANUP_DAYS."},
	{Name: "maxRunSeconds", Section: sectionRetries, Title: "Time out after", Format: 6, hidden: true,
		Number: func(o *Options) *int64 { return &o.MaxRunSeconds }, Unit: UnitSeconds,
		Help: `Bounds a lease with all its renewals. A message that exceeds it fails with "timed out". ` +
			"0 turns it off."},
	{Name: "resultRetentionSeconds", Section: sectionRetention, Title: "Keep results for",
		Format: 6, hidden: true,
		Number: func(o *Options) *int64 { return &o.ResultRetentionSeconds }, Unit: UnitSeconds,
		Help: "How long a finished job keeps its state, result and history. 0 means a day."},
	{Name: "onFailure", Section: sectionDeadLetters, Title: "Report failed jobs to", Format: 7, hidden: true,
		Text: func(o *Options) *string { return &o.OnFailure },
		Help: "The name of a queue that gets a notice of each job that fails for good or expires."},
}
