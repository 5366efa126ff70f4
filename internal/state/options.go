package state

import (
	"slices"

	"queend/internal/disk/codec"
)

// Options are the settings of a queue (docs/rules/rules.md, S5 and S19). Durations are in seconds unless
// marked otherwise. Every field needs a row in OptionTable.
type Options struct {
	LeaseTime                 int64
	RetryLimit                int64
	DeadLetterQueue           bool
	DLQAfterMaxRetries        bool
	DelayedProcessing         int64
	WindowBuffer              int64
	RetentionEnabled          bool
	RetentionSeconds          int64
	CompletedRetentionSeconds int64
	MaxWaitTimeSeconds        int64
	MinPopWaitTime            int64 // milliseconds
	EncryptionEnabled         bool
	DedupWindowSeconds        int64
	Priority                  int64
	MaxSize                   int64
	RetryDelay                int64
	TTL                       int64
	RedeliveryDelayMS         int64 // the delay before a retry (A2)
	RedeliveryDelayMaxMS      int64 // the limit up to which that delay doubles (A2)
	MaxDeliveries             int64 // deliveries without an ack after which a message is given up (A3)
	RequireLease              bool  // acks must name their lease (A7)

	// The output of queend dump has later options only when they are set.
	RetryPerMessage            bool  `dump:",omitzero"` // retryScope is "message"
	MaxMessages                int64 `dump:",omitzero"`
	MaxBytes                   int64 `dump:",omitzero"`
	DropOldest                 bool  `dump:",omitzero"` // overflow is "dropOldest"
	DeadLetterRetentionSeconds int64 `dump:",omitzero"`
	RedeliveryJitterPercent    int64 `dump:",omitzero"` // the most that is added to a retry delay at random (A2)
	SpreadPartitions           int64 `dump:",omitzero"` // see KeepSpread; negative if the queue is ordered
	Priorities                 bool  `dump:",omitzero"`
	FileExpired                bool  `dump:",omitzero"` // onExpiry is "deadLetter"
	AckIndividually            bool  `dump:",omitzero"` // ackMode is "individual"
	OffloadAfterSeconds        int64 `dump:",omitzero"`
	Parallel                   bool  `dump:",omitzero"` // delivery is "parallel"
	PartitionIdleSeconds       int64 `dump:",omitzero"`
	MaxRunSeconds              int64 `dump:",omitzero"`
	ResultRetentionSeconds     int64 `dump:",omitzero"`

	OnFailure string `dump:",omitzero"` // the queue that gets a notice of each job that fails or expires (J13)
}

// DefaultOptions returns the options of a queue that was configured without any.
func DefaultOptions() Options {
	return Options{
		LeaseTime: 300, RetryLimit: 3, DeadLetterQueue: true, DLQAfterMaxRetries: true,
		DedupWindowSeconds: 3600, RetryDelay: 1000, TTL: 3600,
	}
}

// ImplicitOptions returns the options of a queue that a push or a pop created.
func ImplicitOptions() Options {
	o := DefaultOptions()
	o.LeaseTime = ImplicitLeaseSeconds
	return o
}

// ImplicitLeaseSeconds is the lease time of an unconfigured queue, of discovery pops, and of a
// leaseTime of 0 (R5, S20).
const ImplicitLeaseSeconds = 60

// FilesDeadLetters reports whether a message that has used up its retries becomes a dead letter,
// instead of being dropped (R26).
func FilesDeadLetters(o *Options) bool { return o.DeadLetterQueue || o.DLQAfterMaxRetries }

// ReportsExpiry reports whether a message that expires becomes a dead letter or causes a notice.
func (o *Options) ReportsExpiry() bool { return o.FileExpired || o.OnFailure != "" }

// Limited reports whether the backlog of the queue has a limit.
func (o *Options) Limited() bool { return o.MaxMessages > 0 || o.MaxBytes > 0 }

// AckWindow returns how long an ack can name a message by its id, in microseconds (R85). Offloading
// shortens that, or the ids would stay on the disk for as long as the messages stay in the bucket (OS21).
func AckWindow(o *Options, floor int64) int64 {
	completed := o.CompletedRetentionSeconds
	if o.OffloadAfterSeconds > 0 {
		completed = min(completed, o.OffloadAfterSeconds)
	}
	return max(o.DedupWindowSeconds*Second, completed*Second, floor)
}

// format returns the lowest data format that has all the options that are set.
func (o *Options) format() int {
	format := 1
	for _, option := range OptionTable {
		if option.Of(o) != option.Of(&Options{}) {
			format = max(format, option.Format)
		}
	}
	return format
}

// encode writes the numbers and then the switches, each in the order of OptionTable and
// with their count in front. An option that is added later reads as zero from older records. A text has a switch that
// says whether it is set, and those that are follow the switches.
func (o *Options) encode(e *codec.Encoder) {
	table, format := OptionTable, o.format()
	if later := slices.IndexFunc(table, func(option Option) bool { return option.Format > format }); later >= 0 {
		table = table[:later]
	}
	numbers, switches, texts := o.fields(table)
	e.Uint(uint64(len(numbers)))
	for _, v := range numbers {
		e.Int(*v)
	}
	e.Uint(uint64(len(switches)))
	for _, v := range switches {
		e.Bool(*v)
	}
	for _, text := range texts {
		if *text.isSet {
			e.Text(*text.value)
		}
	}
}

type textField struct {
	isSet *bool
	value *string
}

func (o *Options) fields(table []Option) (numbers []*int64, switches []*bool, texts []textField) {
	for _, option := range table {
		switch {
		case option.Number != nil:
			numbers = append(numbers, option.Number(o))
		case option.Toggle != nil:
			switches = append(switches, option.Toggle(o))
		default:
			isSet := new(*option.Text(o) != "")
			switches, texts = append(switches, isSet), append(texts, textField{isSet, option.Text(o)})
		}
	}
	return numbers, switches, texts
}

func (o *Options) decode(d *codec.Decoder) {
	numbers, switches, texts := o.fields(OptionTable)
	for i := range d.Count(1) {
		v := d.Int()
		if i < len(numbers) {
			*numbers[i] = v
		}
	}
	for i := range d.Count(1) {
		v := d.Bool()
		if i < len(switches) {
			*switches[i] = v
		}
	}
	for _, text := range texts {
		if *text.isSet {
			*text.value = d.Text()
		}
	}
}

// RetentionLimits are the ages in microseconds at which messages expire. Zero means never.
type RetentionLimits struct {
	Any       int64 // whether consumed or not (R90, R92)
	Completed int64 // once every group has consumed the message (R91)
}

// RetentionOf returns the limits that a queue's options set.
func RetentionOf(o *Options) (l RetentionLimits) {
	if o.MaxWaitTimeSeconds > 0 {
		l.Any = o.MaxWaitTimeSeconds * Second
	}
	if !o.RetentionEnabled {
		return l
	}
	if o.RetentionSeconds > 0 && (l.Any == 0 || o.RetentionSeconds*Second < l.Any) {
		l.Any = o.RetentionSeconds * Second
	}
	if o.CompletedRetentionSeconds > 0 {
		l.Completed = o.CompletedRetentionSeconds * Second
	}
	return l
}

// MaxPopTimeoutMS caps the wait of a long poll, and the minPopWaitTime option.
const MaxPopTimeoutMS = 60000

// Scheduled reports whether every group needs a scheduler. That includes parallel delivery, because only a scheduler
// wakes several pops for one partition.
func (o *Options) Scheduled() bool { return o.Priorities || o.Parallel }
