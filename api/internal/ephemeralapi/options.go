package ephemeralapi

import (
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/ephemeral"
)

// ephemeralOptions are the options of a declaration. An unknown one is refused, because ignoring it would leave a
// queue without a bound that its owner relies on.
type ephemeralOptions struct {
	MaxBytes     *bound          `json:"maxBytes,omitempty"`
	MaxLength    *bound          `json:"maxLength,omitempty"`
	Policy       *string         `json:"policy,omitempty"`
	TTLSeconds   *bound          `json:"ttlSeconds,omitempty"`
	LeaseSeconds *bound          `json:"leaseSeconds,omitempty"`
	RetryLimit   *bound          `json:"retryLimit,omitempty"`
	Window       ephemeralWindow `json:"windowBuffer,omitzero" body:"null"`
}

type ephemeralWindow struct {
	MS    *bound `json:"ms,omitempty"`
	Count *bound `json:"count,omitempty"`
}

func (o *ephemeralOptions) Decode(f httpx.Field) error { return decodeStrictly(f, o) }
func (w *ephemeralWindow) Decode(f httpx.Field) error  { return decodeStrictly(f, w) }

func decodeStrictly(f httpx.Field, into any) error {
	if f.Value.Kind == jsonscan.Null {
		return nil
	}
	if err := f.Inner.Decode(f.Value.Raw, into, true); err != nil {
		return fmt.Errorf("%s: %w", f.Key, err)
	}
	return nil
}

// bound is a whole number that is not negative.
type bound int64

func (b *bound) Decode(f httpx.Field) error {
	if err := httpx.ReadInt(f.Key, f.Value, (*int64)(b)); err != nil || *b < 0 {
		return fmt.Errorf("%s must be a whole number of 0 or more", f.Key)
	}
	return nil
}

// value returns 0, the default, for a bound that was not sent.
func (b *bound) value() int64 {
	if b == nil {
		return 0
	}
	return int64(*b)
}

func (o *ephemeralOptions) forBroker() ephemeral.Options {
	options := ephemeral.Options{
		MaxBytes: o.MaxBytes.value(), MaxLength: o.MaxLength.value(), TTLSeconds: o.TTLSeconds.value(),
		LeaseSeconds: o.LeaseSeconds.value(), WindowMS: o.Window.MS.value(), WindowCount: o.Window.Count.value(),
	}
	if o.Policy != nil {
		options.Policy = ephemeral.Policy(*o.Policy)
	}
	if o.RetryLimit != nil {
		options.RetryLimit = max(o.RetryLimit.value(), 1) // every message is delivered once
	}
	return options
}

// optionsInForce has every option.
func optionsInForce(o *ephemeral.Options) ephemeralOptions {
	return ephemeralOptions{
		MaxBytes: new(bound(o.MaxBytes)), MaxLength: new(bound(o.MaxLength)), Policy: new(string(o.Policy)),
		TTLSeconds: new(bound(o.TTLSeconds)), LeaseSeconds: new(bound(o.LeaseSeconds)), RetryLimit: new(bound(o.RetryLimit)),
		Window: ephemeralWindow{new(bound(o.WindowMS)), new(bound(o.WindowCount))},
	}
}
