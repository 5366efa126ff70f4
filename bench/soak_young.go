package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"
)

// The compared parts of a soak are twenty minutes apart, and the speed of a virtual machine can
// halve in that time. To distinguish this from a broker that degrades, the soaked broker
// afterwards takes turns with a freshly started one.
const (
	youngWarmUp = 2  // soak intervals until retention is active in both brokers
	youngSlices = 3  // soak intervals that are measured
	sliceTurns  = 60 // turns per soak interval
)

// againstYoung compares the old broker with a fresh one at the rate of the soak, and stores the
// median latency ratios of their turns.
func (r *runner) againstYoung(ctx context.Context, old *fixture, slice time.Duration, rate float64, into metrics) error {
	r.say("taking turns with a young broker for %v", (youngWarmUp+youngSlices)*slice)
	dir := filepath.Join(r.dir, "young")
	defer os.RemoveAll(dir)
	young, err := r.factory.start(ctx, old.name, dir, old.shape)
	if err != nil {
		return err
	}
	defer young.end()
	if err := retainBriefly(ctx, young); err != nil {
		return err
	}
	var ratios []metrics
	for began := time.Now(); time.Since(began) < (youngWarmUp+youngSlices)*slice; {
		var found [2]metrics
		for i, b := range []*fixture{old, young} {
			if found[i], err = soakTurn(ctx, b, pace{time: slice / sliceTurns, rate: rate}); err != nil {
				return err
			}
		}
		if time.Since(began) > youngWarmUp*slice {
			ratios = append(ratios, metrics{
				"e2e_p50": found[0]["e2e_p50_us"] / found[1]["e2e_p50_us"],
				"e2e_p99": found[0]["e2e_p99_us"] / found[1]["e2e_p99_us"],
			})
		}
	}
	for name, ratio := range medians(ratios) {
		into[name+"_against_young"] = ratio
	}
	return young.checker.complete(young.sent)
}

// soakTurn resumes the server, measures one turn and pauses it again.
func soakTurn(ctx context.Context, b *fixture, p pace) (metrics, error) {
	if err := b.server().resume(); err != nil {
		return nil, err
	}
	feeders, err := b.connect(ctx, b.shape.flow())
	if err != nil {
		return nil, err
	}
	defer closeFeeders(feeders)
	found, err := b.measureBoth(ctx, feeders, p, b.shape.consumption(drainWait))
	return found, errors.Join(err, b.server().pause())
}
