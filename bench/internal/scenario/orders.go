package scenario

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strings"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// orderStep is how many orders are pushed between two samples of the memory. It also bounds the backlog of a filling.
const orderStep = 50_000

// runOrders fills each broker with its finished orders, and then compares the CPU time of messages and of counts.
func runOrders(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var all []*contender
	defer func() {
		for _, s := range all {
			s.release()
		}
	}()
	for _, e := range f.Entries {
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		s := &contender{Fixture: b, Result: found, how: found.Shape.Consumption(load.DrainWait)}
		s.overall = load.Metrics{}
		all = append(all, s)
		err = r.each(ctx, []*contender{s}, "filling", func(s *contender) error { return r.fillOrders(ctx, s) })
		if err != nil {
			return nil, err
		}
	}
	err := r.compareBesideOrders(ctx, f, all)
	if err != nil {
		return nil, err
	}
	return r.finishAll(ctx, f, all)
}

// fillOrders compares the memory after half of the orders with that after all, so that fixed costs do not count.
func (r *runner) fillOrders(ctx context.Context, s *contender) error {
	orders := s.Fixture.Shape.Orders
	if orders == 0 {
		return s.Server().Pause()
	}
	half, err := r.measureOrders(ctx, s.Fixture, orders/2)
	if err != nil {
		return err
	}
	full, err := r.measureOrders(ctx, s.Fixture, orders)
	if err != nil {
		return err
	}
	further := full["orders"] - half["orders"]
	for _, name := range []string{"rss", "rested_rss", "loaded_rss"} {
		full[name+"_bytes_per_further_order"] = load.Round4((full[name+"_mb"] - half[name+"_mb"]) * (1 << 20) / further)
	}
	s.overall = full
	return s.Server().Pause()
}

// measureOrders finishes orders until the broker has total of them, restarts it, and lets it become idle.
func (r *runner) measureOrders(ctx context.Context, b *load.Fixture, total int) (load.Metrics, error) {
	m := load.Metrics{}
	var steps []load.Metrics
	for b.Orders() < total {
		step, err := b.FinishOrders(ctx, min(orderStep, total-b.Orders()), 0)
		if err != nil {
			return nil, err
		}
		steps = append(steps, step)
		m["loaded_rss_mb"] = max(m["loaded_rss_mb"], load.Round4(step["rss_mb"]))
		r.say("%s has %d orders: %.0f msg/s, RSS %.0f MB", b.Name, b.Orders(), step["msg_per_s"], step["rss_mb"])
	}
	m["orders"] = float64(b.Orders())
	m["filling_cpu_us_per_msg"] = load.Means(steps)["server_cpu_us_per_msg"]
	rested := load.Metrics{}
	err := errors.Join(r.settle(ctx), measureFootprint(b, rested, b.Total, "message"))
	if err != nil {
		return nil, err
	}
	m["rested_rss_mb"] = rested["rss_mb"]
	err = r.measureRestartedAndIdle(ctx, b, m)
	if err != nil {
		return nil, err
	}
	err = r.settle(ctx)
	if err != nil {
		return nil, err
	}
	return m, measureFootprint(b, m, b.Total, "message")
}

// compareBesideOrders gives counts and messages rounds of their own, so that counts do not pay for the background
// work of messages.
func (r *runner) compareBesideOrders(ctx context.Context, f *scenarioFile, contenders []*contender) error {
	if len(contenders) == 0 {
		return nil
	}
	err := r.takeTurns(ctx, &scenarioFile{Kind: "both", Rounds: 1, Seconds: f.WarmUp}, contenders)
	if err != nil {
		return err
	}
	err = r.each(ctx, contenders, "waiting for the dedup index", func(s *contender) error { return awaitRest(ctx, s) })
	if err != nil {
		return err
	}
	counts := map[*contender][]load.Metrics{}
	for i := range f.Rounds {
		r.say("counts, round %d/%d", i+1, f.Rounds)
		err = r.each(ctx, contenders, "counting", func(s *contender) error {
			found, err := measureCounts(ctx, s.Fixture, seconds(f.Seconds)/5)
			counts[s] = append(counts[s], found)
			return err
		})
		if err != nil {
			return err
		}
	}
	for _, s := range contenders {
		maps.Copy(s.overall, load.Medians(counts[s]))
		s.Rounds = nil // the warm-up
	}
	err = r.takeTurns(ctx, &scenarioFile{Kind: "both", Rounds: f.Rounds, Seconds: f.Seconds}, contenders)
	for _, s := range contenders {
		// A median would hide the checkpoints, which fall into only some rounds.
		s.overall["total_cpu_us_per_msg"] = load.Means(s.Rounds)["server_cpu_us_per_msg"]
	}
	return err
}

// awaitRest lets a broker end its background work, and records the CPU time of that. The first pushes after a start
// make it index all ids in the dedup window, which counts would otherwise be charged for.
func awaitRest(ctx context.Context, s *contender) error {
	const step, restingCPU = 2 * time.Second, 100 * time.Millisecond
	server := s.Server()
	first, err := server.Usage()
	err = errors.Join(err, server.Resume())
	last := first
	for busy := true; busy && err == nil && ctx.Err() == nil; {
		before := last
		time.Sleep(step)
		last, err = server.Usage()
		busy = last.CPU-before.CPU > restingCPU
	}
	s.overall["catching_up_cpu_s"] = load.Round4((last.CPU - first.CPU).Seconds())
	return errors.Join(err, server.Pause())
}

// measureCounts repeats each request for a count for the time d, and pauses the broker again.
func measureCounts(ctx context.Context, b *load.Fixture, d time.Duration) (load.Metrics, error) {
	err := b.Server().Resume()
	if err != nil {
		return nil, err
	}
	c := &client.Caller{Target: b.Server().Target}
	defer c.Close()
	found := load.Metrics{}
	for name, path := range map[string]string{
		"depth_cpu_us":     "/api/v1/resources/queues/" + peers.Queue + "/depth?limit=1",
		"overview_cpu_us":  "/api/v1/resources/overview",
		"diagnosis_cpu_us": peers.DiagnosisPath,
	} {
		before, err := b.Server().WaitIdle()
		if err != nil {
			return nil, err
		}
		requests := 0.0
		for end := time.Now().Add(d); time.Now().Before(end); requests++ {
			_, err = timeGet(ctx, c, path)
			if err != nil {
				return nil, err
			}
		}
		after, err := b.Server().Usage()
		if err != nil {
			return nil, err
		}
		found[name] = microsEach(after.CPU-before.CPU, requests)
	}
	return found, b.Server().Pause()
}

// churnPoints is how many times runChurn samples the memory.
const churnPoints = 60

// runChurn finishes new orders at a fixed rate, in a queue that soon deletes them.
func runChurn(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		began := time.Now()
		interval := seconds(f.Seconds) / churnPoints
		orders := int(b.Shape.Rate * interval.Seconds() / load.OrderMessages)
		for i := range churnPoints {
			p, err := b.FinishOrders(ctx, orders, b.Shape.Rate)
			if err != nil {
				return err
			}
			err = measureFootprint(b, p, b.Total, "message")
			if err != nil {
				return err
			}
			delete(p, "disk_bytes_per_message") // retention deletes them
			p["x"] = time.Since(began).Minutes()
			found.Rounds = append(found.Rounds, p)
			r.say("%d/%d: %d orders, RSS %.0f MB", i+1, churnPoints, b.Orders(), p["rss_mb"])
		}
		found.Series = map[string][]load.Metrics{"minutes": found.Rounds}
		found.Median = load.Medians(found.Rounds[churnPoints/soakWindows:])
		delete(found.Median, "x")
		found.Median["rss_mb_drift"], found.Median["rss_mb_peak"] = flatness(found.Rounds, "rss_mb")
		found.Checked = b.Total
		return b.CheckDelivered()
	})
}

// runMemoryLimit pushes orders until the broker refuses them, kills it, and consumes them after its restart.
func runMemoryLimit(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		// This creates the group, which a full broker would refuse.
		_, err := b.FinishOrders(ctx, load.OrdersPerPush, 0)
		if err != nil {
			return err
		}
		m, err := r.pushUntilRefused(ctx, b, seconds(f.Seconds))
		if err != nil {
			return err
		}
		r.say("restarting after kill -9, and consuming %d orders", b.Orders())
		b.Server().Kill()
		began := time.Now()
		err = b.Server().Start(ctx)
		if err != nil {
			return err
		}
		m["boot_after_kill_s"] = time.Since(began).Seconds()
		_, err = b.MeasureDrain(ctx, b.Shape.Consumption(load.DrainWait))
		if err != nil {
			return err
		}
		m["restarted_peak_share"], err = peakShare(b)
		m["orders"] = float64(b.Orders())
		found.Rounds = []load.Metrics{m}
		found.Median = load.Medians(found.Rounds)
		found.Checked = b.Total
		return errors.Join(err, b.CheckDelivered())
	})
}

// A broker may accept orders again once it has freed memory, so it is full only after many refusals in a row.
const (
	refusalsWhenFull = 100
	refusalPause     = 200 * time.Millisecond
)

// hopelessShare of the limit ends the pushes to a broker that does not refuse them, before it fills the machine.
const hopelessShare = 1.25

// pushUntilRefused gives up after the time d, after Shape.Orders, or at hopelessShare.
func (r *runner) pushUntilRefused(ctx context.Context, b *load.Fixture, d time.Duration) (load.Metrics, error) {
	m := load.Metrics{"refusals": 0}
	inARow := 0
	for end := time.Now().Add(d); time.Now().Before(end); {
		before := b.Orders()
		err := b.PushOrders(ctx, min(orderStep, b.Shape.Orders-before))
		if b.Orders() > before {
			inARow = 0
		}
		if isMemoryFull(err) {
			m["refusals"]++
			inARow++
			time.Sleep(refusalPause)
		} else if err != nil {
			return nil, err
		}
		m["peak_share"], err = peakShare(b)
		if err != nil {
			return nil, err
		}
		r.say("%d orders, %.0f refusals, peak RSS %.2f of the limit", b.Orders(), m["refusals"], m["peak_share"])
		full := inARow == refusalsWhenFull
		unbounded := b.Orders() >= b.Shape.Orders || m["peak_share"] > hopelessShare
		if full || unbounded {
			break
		}
	}
	return m, nil
}

// isMemoryFull reports whether err is a refusal of the memory gate, with the status that clients retry.
func isMemoryFull(err error) bool {
	var response *client.StatusError
	if !errors.As(err, &response) {
		return false
	}
	return response.Status == http.StatusServiceUnavailable && strings.Contains(response.Body, "memory_full")
}

// peakShare returns the highest RSS since the broker's latest start, divided by its limit.
func peakShare(b *load.Fixture) (float64, error) {
	peak, err := b.Server().PeakMemory()
	return float64(peak) / (1 << 20) / float64(b.Shape.LimitMB), err
}
