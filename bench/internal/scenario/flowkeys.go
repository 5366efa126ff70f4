package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// flowKey is an entry in the listing of a policy's keys.
type flowKey struct {
	Ready  int
	Tokens *float64 // nil without a rate
}

// firstKey returns the first key by name.
func firstKey(ctx context.Context, b *load.Fixture) (flowKey, error) {
	var list struct{ Keys []flowKey }
	if err := ask(ctx, b, peers.FlowPath+"/keys?limit=1", &list); err != nil {
		return flowKey{}, err
	}
	if len(list.Keys) == 0 {
		return flowKey{}, errors.New("no key is active")
	}
	return list.Keys[0], nil
}

// checkFirstKey checks how many ready partitions the first key has, so that a row cannot meet its
// target with other keys than it claims to have.
func checkFirstKey(ctx context.Context, b *load.Fixture, ready int) error {
	key, err := firstKey(ctx, b)
	if err == nil && key.Ready != ready {
		err = fmt.Errorf("the first key has %d ready partitions instead of %d", key.Ready, ready)
	}
	return err
}

// checkFirstBucket checks that the first key has a bucket that is not full, because a full one
// needs no memory (FL32).
func checkFirstBucket(ctx context.Context, b *load.Fixture) error {
	var policy struct {
		PerKey struct{ Rate struct{ Burst float64 } }
	}
	if err := ask(ctx, b, peers.FlowPath, &policy); err != nil {
		return err
	}
	key, err := firstKey(ctx, b)
	if err == nil && (key.Tokens == nil || *key.Tokens >= policy.PerKey.Rate.Burst) {
		err = errors.New("the first key has no bucket in use")
	}
	return err
}

// runActiveKeys compares the memory of two brokers with the same partitions. In the first, each
// partition has a key of its own, and in the second they share one.
func runActiveKeys(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	if len(f.Entries) != 2 {
		return nil, errors.New("the row needs both of its entries")
	}
	var contenders []*contender
	defer func() {
		for _, s := range contenders {
			s.release()
		}
	}()
	for i, e := range f.Entries {
		r.say("filling %s", e.name())
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		contenders = append(contenders, &contender{Fixture: b, Result: found})
		ready := []int{1, f.Partitions}[i]
		if err := r.each(ctx, contenders[i:], "filling", func(s *contender) error { return s.activateKeys(ctx, ready) }); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(r.settle(ctx), r.settle(ctx)); err != nil { // as in measureHolding
		return nil, err
	}
	err := r.each(ctx, contenders, "measuring", func(s *contender) error {
		if err := measureFootprint(s.Fixture, s.Rounds[0], s.Total, "message"); err != nil {
			return err
		}
		return checkFirstBucket(ctx, s.Fixture)
	})
	if err != nil {
		return nil, err
	}
	if many, one := contenders[0], contenders[1]; many.Void == "" && one.Void == "" {
		many.Rounds[0]["rss_bytes_per_key"] = (many.Rounds[0]["rss_mb"] - one.Rounds[0]["rss_mb"]) * (1 << 20) / float64(f.Partitions)
	}
	return r.finishAll(ctx, f, contenders)
}

// activateKeys consumes one message of each partition, which takes a token of its key, and then
// makes each partition ready again.
func (s *contender) activateKeys(ctx context.Context, readyPerKey int) error {
	b := s.Fixture
	if err := pushFlow(ctx, b, b.Shape.Flow(), load.Pace{Pass: true}); err != nil {
		return err
	}
	m, err := b.MeasureDrain(ctx, b.Shape.Consumption(load.DrainWait))
	if err != nil {
		return err
	}
	s.Rounds = []load.Metrics{m}
	if err := pushFlow(ctx, b, b.Shape.Flow(), load.Pace{Pass: true}); err != nil {
		return err
	}
	return checkFirstKey(ctx, b, readyPerKey)
}

// pushFlow lets new producers push until pace says to stop.
func pushFlow(ctx context.Context, b *load.Fixture, flow load.Flow, pace load.Pace) error {
	feeders, err := b.Connect(ctx, flow)
	if err != nil {
		return err
	}
	defer load.CloseFeeders(feeders)
	return b.Run(ctx, feeders, pace, nil)
}

// drainRest consumes the remaining backlog, checks that every message has then been delivered
// once, and returns their number.
func drainRest(ctx context.Context, b *load.Fixture) (int64, error) {
	if err := b.Server().Resume(); err != nil {
		return 0, err
	}
	if _, err := b.MeasureDrain(ctx, b.Shape.Consumption(load.DrainWait)); err != nil {
		return 0, err
	}
	return b.Total, b.CheckDelivered()
}
