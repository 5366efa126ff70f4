package adminapi

import (
	"errors"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/state"
)

// These are the bodies of the flow routes. Only their types are checked here, and that no
// number is 0, which the broker takes for an absent one. It checks the ranges.

type flowPolicy struct {
	KeySeparator separator  `json:"keySeparator,omitempty"`
	Concurrency  positive   `json:"concurrency,omitempty"`
	Rate         *flowRate  `json:"rate,omitempty" body:"null"`
	PerKey       *keyLimits `json:"perKey,omitempty" body:"null"`

	// These are ignored, so that a response can be sent back.
	Leased   jsonscan.Value `json:"leased,omitempty" schema:"any"`
	Tokens   jsonscan.Value `json:"tokens,omitempty" schema:"any"`
	Warnings jsonscan.Value `json:"warnings,omitempty" schema:"any"`
}

type flowRate struct {
	Messages   positive `json:"messages" body:"required"`
	PerSeconds positive `json:"perSeconds,omitempty"`
	Burst      positive `json:"burst,omitempty"`
}

type keyLimits struct {
	Concurrency positive  `json:"concurrency,omitempty"`
	Rate        *flowRate `json:"rate,omitempty" body:"null"`
	Weight      positive  `json:"weight,omitempty"`
}

// keyOverride is keyLimits in which null lifts a limit of the policy.
type keyOverride struct {
	Concurrency jsonscan.Value `json:"concurrency,omitempty" body:"null" schema:"integer or null"`
	Rate        liftableRate   `json:"rate,omitempty" body:"null" schema:"any"`
	Weight      positive       `json:"weight,omitempty"`
}

type (
	positive     int64
	separator    string
	liftableRate state.FlowRate
)

func (n *positive) Decode(f httpx.Field) error {
	if err := httpx.ReadInt(f.Key, f.Value, (*int64)(n)); err != nil || *n <= 0 {
		return fmt.Errorf("%s must be a whole number above 0", f.Key)
	}
	return nil
}

func (s *separator) Decode(f httpx.Field) error {
	if err := httpx.ReadText(f.Key, f.Value, (*string)(s)); err != nil || *s != "" {
		return err
	}
	return errors.New("keySeparator is empty; leave it out to make each partition a key")
}

func (r *flowRate) Decode(f httpx.Field) error  { return decodeInner(f, r) }
func (l *keyLimits) Decode(f httpx.Field) error { return decodeInner(f, l) }

func (r *liftableRate) Decode(f httpx.Field) error {
	if f.Value.Kind == jsonscan.Null {
		*r = liftableRate{Messages: state.Lifted}
		return nil
	}
	var sent flowRate
	err := sent.Decode(f)
	*r = liftableRate(sent.rate())
	return err
}

// decodeInner decodes a member that is an object. Null counts as absent. The tags leave that to this function,
// because OpenAPI 3.0 cannot describe a reference that may be null.
func decodeInner(f httpx.Field, into any) error {
	if f.Value.Kind == jsonscan.Null {
		return nil
	}
	if err := f.Inner.Decode(f.Value.Raw, into, true); err != nil {
		return fmt.Errorf("%s: %w", f.Key, err)
	}
	return nil
}

func (p *flowPolicy) policy() state.FlowPolicy {
	out := state.FlowPolicy{KeySeparator: string(p.KeySeparator), Concurrency: int64(p.Concurrency), Rate: p.Rate.rate()}
	if l := p.PerKey; l != nil {
		out.PerKey = state.KeyLimits{Concurrency: int64(l.Concurrency), Rate: l.Rate.rate(), Weight: int64(l.Weight)}
	}
	return out
}

func (r *flowRate) rate() state.FlowRate {
	if r == nil {
		return state.FlowRate{}
	}
	return state.FlowRate{Messages: int64(r.Messages), PerSeconds: int64(r.PerSeconds), Burst: int64(r.Burst)}
}

func (o *keyOverride) limits() (state.KeyLimits, error) {
	out := state.KeyLimits{Rate: state.FlowRate(o.Rate), Weight: int64(o.Weight)}
	switch {
	case o.Concurrency.Raw == nil:
	case o.Concurrency.Kind == jsonscan.Null:
		out.Concurrency = state.Lifted
	default:
		if err := (*positive)(&out.Concurrency).Decode(httpx.Field{Key: "concurrency", Value: o.Concurrency}); err != nil {
			return out, httpx.Invalid(err.Error())
		}
	}
	return out, nil
}
