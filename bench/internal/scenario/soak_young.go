package scenario

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"queend/bench/internal/load"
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
func (r *runner) againstYoung(ctx context.Context, old *load.Fixture, slice time.Duration, rate float64, into load.Metrics) error {
	r.say("taking turns with a young broker for %v", (youngWarmUp+youngSlices)*slice)
	dir := filepath.Join(r.Dir, "young")
	defer os.RemoveAll(dir) //nolint:errcheck // the run's directory is removed at the end
	young, err := r.Factory.Start(ctx, old.Name, dir, old.Shape)
	if err != nil {
		return err
	}
	defer young.End()
	if err := retainBriefly(ctx, young); err != nil {
		return err
	}
	var ratios []load.Metrics
	for began := time.Now(); time.Since(began) < (youngWarmUp+youngSlices)*slice; {
		var found [2]load.Metrics
		for i, b := range []*load.Fixture{old, young} {
			if found[i], err = soakTurn(ctx, b, load.Pace{Time: slice / sliceTurns, Rate: rate}); err != nil {
				return err
			}
		}
		if time.Since(began) > youngWarmUp*slice {
			ratios = append(ratios, load.Metrics{
				"e2e_p50": found[0]["e2e_p50_us"] / found[1]["e2e_p50_us"],
				"e2e_p99": found[0]["e2e_p99_us"] / found[1]["e2e_p99_us"],
			})
		}
	}
	for name, ratio := range load.Medians(ratios) {
		into[name+"_against_young"] = ratio
	}
	return young.Checker.Complete(young.Sent)
}

// soakTurn resumes the server, measures one turn and pauses it again.
func soakTurn(ctx context.Context, b *load.Fixture, p load.Pace) (load.Metrics, error) {
	if err := b.Server().Resume(); err != nil {
		return nil, err
	}
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return nil, err
	}
	defer load.CloseFeeders(feeders)
	found, err := b.MeasureBoth(ctx, feeders, p, b.Shape.Consumption(load.DrainWait))
	return found, errors.Join(err, b.Server().Pause())
}
