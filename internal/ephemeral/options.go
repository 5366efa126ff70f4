package ephemeral

import (
	"cmp"

	"queend/internal/engine"
	"queend/internal/state"
)

// Policy says what a full queue does with a push (E10).
type Policy string

// The values of Policy.
const (
	Reject     Policy = "reject"
	DropOldest Policy = "dropOldest"
)

// Options are those of one queue. Zero means the default. A declaration stores them as JSON, with these names.
type Options struct {
	MaxBytes     int64  `json:"maxBytes,omitzero"` // of the payloads
	MaxLength    int64  `json:"maxLength,omitzero"`
	Policy       Policy `json:"policy,omitzero"`
	TTLSeconds   int64  `json:"ttlSeconds,omitzero"`
	LeaseSeconds int64  `json:"leaseSeconds,omitzero"`
	RetryLimit   int64  `json:"retryLimit,omitzero"` // deliveries of a message to one group
	WindowMS     int64  `json:"windowMs,omitzero"`
	WindowCount  int64  `json:"windowCount,omitzero"`
}

const (
	maxLeaseSeconds = state.Day / state.Second
	maxTTLSeconds   = 36500 * state.Day / state.Second // far from an overflow
	maxWaitMS       = 300_000
)

func (o Options) check() error {
	if o.Policy != "" && o.Policy != Reject && o.Policy != DropOldest {
		return badRequest("policy must be %s or %s", Reject, DropOldest)
	}
	if min(o.MaxBytes, o.MaxLength, o.TTLSeconds, o.LeaseSeconds, o.RetryLimit, o.WindowMS, o.WindowCount) < 0 {
		return badRequest("no option may be negative")
	}
	return nil
}

// inForce fills in the defaults and applies the ceilings (E15).
func (o Options) inForce(c *engine.EphemeralConfig) Options {
	return Options{
		MaxBytes:     min(cmp.Or(o.MaxBytes, c.QueueMaxBytes), c.QueueMaxBytes),
		MaxLength:    min(cmp.Or(o.MaxLength, c.QueueMaxLength), c.QueueMaxLength),
		Policy:       cmp.Or(o.Policy, Reject),
		TTLSeconds:   min(o.TTLSeconds, maxTTLSeconds),
		LeaseSeconds: min(cmp.Or(o.LeaseSeconds, c.LeaseSeconds), maxLeaseSeconds),
		RetryLimit:   cmp.Or(o.RetryLimit, c.RetryLimit),
		WindowMS:     min(o.WindowMS, maxWaitMS),
		WindowCount:  min(o.WindowCount, maxItems),
	}
}

// holds reports whether a queue may have so many messages and bytes.
func (o *Options) holds(length, bytes int64) bool {
	return length <= o.MaxLength && bytes <= o.MaxBytes
}
