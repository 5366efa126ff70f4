package broker

// Options are what configure sets on a queue (docs/rules.md, S5 and S19).
// Numbers are as sent: seconds, or milliseconds where the name says so.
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
	MinPopWaitTime            int64 // ms
	EncryptionEnabled         bool
	DedupWindowSeconds        int64
	Priority                  int64
	MaxSize                   int64
	RetryDelay                int64
	TTL                       int64
	RedeliveryDelayMS         int64 // A2
	RedeliveryDelayMaxMS      int64 // A2
	MaxDeliveries             int64 // A3
	RequireLease              bool  // A7
}

// DefaultOptions are those of a configured queue with nothing sent.
func DefaultOptions() Options {
	return Options{
		LeaseTime: 300, RetryLimit: 3, DeadLetterQueue: true, DLQAfterMaxRetries: true,
		DedupWindowSeconds: 3600, RetryDelay: 1000, TTL: 3600,
	}
}

// implicitOptions are those of a queue that a push or a pop created.
func implicitOptions() Options {
	o := DefaultOptions()
	o.LeaseTime = implicitLeaseSeconds
	return o
}

// implicitLeaseSeconds is the lease of a queue nobody configured, of
// discovery pops, and of leaseTime 0 (R5, S20).
const implicitLeaseSeconds = 60

// filesDeadLetters reports whether a terminal failure is filed (R26).
func filesDeadLetters(o *Options) bool { return o.DeadLetterQueue || o.DLQAfterMaxRetries }

// ackWindow is how long an id stays resolvable, in microseconds (R85).
func ackWindow(o *Options, floor int64) int64 {
	return max(o.DedupWindowSeconds*Second, o.CompletedRetentionSeconds*Second, floor)
}

// option ties a name to its place.
type option struct {
	name   string
	number func(*Options) *int64
	toggle func(*Options) *bool
	hidden bool // an addition of ours: echoed only when sent or not at its default
}

// optionTable lists every option. Its order is that of the configure response (S5) and of
// the encoding on disk, so a new option goes at the end. Its default must be zero, because
// that is what queues in existing data directories will have.
var optionTable = []option{
	{name: "leaseTime", number: func(o *Options) *int64 { return &o.LeaseTime }},
	{name: "retryLimit", number: func(o *Options) *int64 { return &o.RetryLimit }},
	{name: "deadLetterQueue", toggle: func(o *Options) *bool { return &o.DeadLetterQueue }},
	{name: "dlqAfterMaxRetries", toggle: func(o *Options) *bool { return &o.DLQAfterMaxRetries }},
	{name: "delayedProcessing", number: func(o *Options) *int64 { return &o.DelayedProcessing }},
	{name: "windowBuffer", number: func(o *Options) *int64 { return &o.WindowBuffer }},
	{name: "retentionEnabled", toggle: func(o *Options) *bool { return &o.RetentionEnabled }},
	{name: "retentionSeconds", number: func(o *Options) *int64 { return &o.RetentionSeconds }},
	{name: "completedRetentionSeconds", number: func(o *Options) *int64 { return &o.CompletedRetentionSeconds }},
	{name: "maxWaitTimeSeconds", number: func(o *Options) *int64 { return &o.MaxWaitTimeSeconds }},
	{name: "minPopWaitTime", number: func(o *Options) *int64 { return &o.MinPopWaitTime }},
	{name: "encryptionEnabled", toggle: func(o *Options) *bool { return &o.EncryptionEnabled }},
	{name: "dedupWindowSeconds", number: func(o *Options) *int64 { return &o.DedupWindowSeconds }},
	{name: "priority", number: func(o *Options) *int64 { return &o.Priority }},
	{name: "maxSize", number: func(o *Options) *int64 { return &o.MaxSize }},
	{name: "retryDelay", number: func(o *Options) *int64 { return &o.RetryDelay }},
	{name: "ttl", number: func(o *Options) *int64 { return &o.TTL }},
	{name: "redeliveryDelayMs", number: func(o *Options) *int64 { return &o.RedeliveryDelayMS }, hidden: true},
	{name: "redeliveryDelayMaxMs", number: func(o *Options) *int64 { return &o.RedeliveryDelayMaxMS }, hidden: true},
	{name: "maxDeliveries", number: func(o *Options) *int64 { return &o.MaxDeliveries }, hidden: true},
	{name: "requireLease", toggle: func(o *Options) *bool { return &o.RequireLease }, hidden: true},
}

// encode writes the numbers and then the switches, each in the order of optionTable and
// with their count in front. An option that is added later reads as zero from older records.
func (o *Options) encode(e *encoder) {
	numbers, switches := o.fields()
	e.uint(uint64(len(numbers)))
	for _, v := range numbers {
		e.int(*v)
	}
	e.uint(uint64(len(switches)))
	for _, v := range switches {
		e.bool(*v)
	}
}

func (o *Options) fields() (numbers []*int64, switches []*bool) {
	for _, option := range optionTable {
		if option.number != nil {
			numbers = append(numbers, option.number(o))
		} else {
			switches = append(switches, option.toggle(o))
		}
	}
	return numbers, switches
}

func (o *Options) decode(d *decoder) {
	numbers, switches := o.fields()
	for i := range d.count(1) {
		if v := d.int(); i < len(numbers) {
			*numbers[i] = v
		}
	}
	for i := range d.count(1) {
		if v := d.bool(); i < len(switches) {
			*switches[i] = v
		}
	}
}

// limits are ages in microseconds beyond which messages go; 0: never.
type limits struct {
	any       int64 // consumed or not (R90, R92)
	completed int64 // when every group has consumed it (R91)
}

func retentionLimits(o *Options) (l limits) {
	if o.MaxWaitTimeSeconds > 0 {
		l.any = o.MaxWaitTimeSeconds * Second
	}
	if !o.RetentionEnabled {
		return l
	}
	if o.RetentionSeconds > 0 && (l.any == 0 || o.RetentionSeconds*Second < l.any) {
		l.any = o.RetentionSeconds * Second
	}
	if o.CompletedRetentionSeconds > 0 {
		l.completed = o.CompletedRetentionSeconds * Second
	}
	return l
}

// maxPopTimeoutMS caps a long poll.
const maxPopTimeoutMS = 60000
