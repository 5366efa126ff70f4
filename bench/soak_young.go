package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"
)

// The beginning and the end of a soak are twenty minutes apart, in which the speed of a
// virtual machine can halve. To tell that from a broker that ages, the one that has
// soaked takes turns afterwards with one that has just been started.
const (
	youngWarmUp = 2  // slices of the soak, until retention is at work in both
	youngSlices = 3  // that count
	sliceTurns  = 60 // a turn is so much shorter than a slice
)

// againstYoung writes how the old broker does against a young one at the rate of the
// soak: the medians of the ratios of their turns.
func (r *runner) againstYoung(ctx context.Context, old *bed, slice time.Duration, rate float64, into figures) error {
	r.say("taking turns with a young broker for %v", (youngWarmUp+youngSlices)*slice)
	dir := filepath.Join(r.dir, "young")
	defer os.RemoveAll(dir)
	young, err := newBed(ctx, &r.workshop, old.name, dir, old.shape)
	if err != nil {
		return err
	}
	defer young.end()
	if err := young.retainBriefly(ctx); err != nil {
		return err
	}
	var ratios []figures
	for began := time.Now(); time.Since(began) < (youngWarmUp+youngSlices)*slice; {
		var found [2]figures
		for i, b := range []*bed{old, young} {
			if found[i], err = b.soakTurn(ctx, pace{time: slice / sliceTurns, rate: rate}); err != nil {
				return err
			}
		}
		if time.Since(began) > youngWarmUp*slice {
			ratios = append(ratios, figures{
				"e2e_p50": found[0]["e2e_p50_us"] / found[1]["e2e_p50_us"],
				"e2e_p99": found[0]["e2e_p99_us"] / found[1]["e2e_p99_us"],
			})
		}
	}
	for name, ratio := range medians(ratios) {
		into[name+"_against_young"] = ratio
	}
	return young.tally.complete(young.sent)
}

// soakTurn lets the server work, and stops it.
func (b *bed) soakTurn(ctx context.Context, p pace) (figures, error) {
	if err := b.server().resume(); err != nil {
		return nil, err
	}
	feeders, err := b.connect(ctx, b.shape.flow())
	if err != nil {
		return nil, err
	}
	defer hangUp(feeders)
	found, err := b.measureBoth(ctx, feeders, p, b.shape.consumption(drainWait))
	return found, errors.Join(err, b.server().pause())
}
