package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/report"
)

// These bound a round of calls, because its jobs are stored beforehand.
const (
	mostCalls     = 200_000
	mostCallBytes = 128 << 20
	bulkJobs      = 2000 // of a call that changes all at once
)

// runClients measures the calls of client libraries, one call after the other. The entries keep their servers and
// drivers, and take turns in the rounds of each call.
func runClients(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	var entries []*contender
	defer func() {
		for _, s := range entries {
			s.release()
		}
	}()
	var names, bulk, apart []string
	for _, e := range f.Entries {
		r.say("starting %s", e.name())
		b, found, err := r.setUp(ctx, f, e)
		if err != nil {
			return nil, err
		}
		entries = append(entries, &contender{Fixture: b, Result: found})
		if b == nil {
			continue
		}
		d, ok := b.System.(*peers.Driven)
		if !ok {
			return nil, fmt.Errorf("%s has no client library", e.System)
		}
		if names == nil {
			names, bulk, apart = d.Calls, d.Bulk, d.Apart
		}
		if err := b.Server().Pause(); err != nil {
			return nil, err
		}
	}
	if names == nil { // all are missing
		return r.finishAll(ctx, f, entries)
	}
	var results []report.Result
	for _, name := range names {
		isLeftOut := slices.Contains(apart, name) && !slices.Contains(f.Calls, name)
		if isLeftOut || !report.Selects(f.Calls, name) {
			continue
		}
		numbers := f.Callers
		if slices.Contains(bulk, name) {
			numbers = []int{1}
		}
		for _, callers := range numbers {
			found, err := r.measureCall(ctx, f, entries, report.Call{Name: name, Callers: callers})
			if err != nil {
				return nil, err
			}
			results = append(results, found...)
		}
	}
	if len(results) == 0 {
		return nil, fmt.Errorf("%v with %v callers selects none of the calls %v", f.Calls, f.Callers, names)
	}
	_, err := r.finishAll(ctx, f, entries)
	return results, err
}

// measureCall measures all rounds of one call, in the entries that have it.
func (r *runner) measureCall(
	ctx context.Context, f *scenarioFile, entries []*contender, call report.Call,
) ([]report.Result, error) {
	var contenders []*contender
	for _, e := range entries {
		if e.Missing != "" || slices.Contains(e.Fixture.System.(*peers.Driven).Calls, call.Name) {
			s := *e
			s.Call = call
			contenders = append(contenders, &s)
		}
	}
	step := *r
	step.at += " " + call.String()
	err := step.each(ctx, contenders, "warming up "+call.String(), func(s *contender) error { return s.warmUp(ctx, f) })
	if err == nil {
		err = step.takeTurns(ctx, f, contenders)
	}
	var results []report.Result
	for _, s := range contenders {
		s.Median = load.Medians(s.Rounds)
		results = append(results, s.Result)
	}
	return results, err
}

// warmUp runs growing rounds of a call until one lasts for about the warm-up time, and so learns its rate.
func (s *contender) warmUp(ctx context.Context, f *scenarioFile) error {
	if err := s.Server().Resume(); err != nil {
		return err
	}
	for length := f.WarmUp / 16; length > 0 && length <= f.WarmUp; length *= 4 {
		if _, err := s.roundOfCalls(ctx, length, false); err != nil {
			return err
		}
	}
	return s.Server().Pause()
}

// roundOfCalls makes as many calls as take that many seconds at the last rate, and at least two for each caller, unless
// Shape.Turn sets their number. If the round is timed, it first waits for the background work of its preparation.
func (s *contender) roundOfCalls(ctx context.Context, seconds float64, isTimed bool) (load.Metrics, error) {
	d := s.Fixture.System.(*peers.Driven)
	count := min(int(s.callRate*seconds), mostCalls, mostCallBytes/s.Fixture.Shape.PayloadSize())
	count = max(count, 2*s.Call.Callers)
	if seconds > 0 && slices.Contains(d.Bulk, s.Call.Name) {
		count = bulkJobs
	}
	count = cmp.Or(s.Fixture.Shape.Turn, count)
	if err := d.Prepare(ctx, s.Call.Name, s.Call.Callers, count); err != nil {
		return nil, err
	}
	usage := s.Server().Usage
	if isTimed {
		usage = s.Server().WaitIdle
	}
	before, err := usage()
	if err != nil {
		return nil, err
	}
	timing, err := d.Run()
	if err != nil {
		return nil, err
	}
	after, err := s.Server().Usage()
	if err := errors.Join(err, d.Check()); err != nil {
		return nil, err
	}
	s.Checked += int64(count)
	s.callRate = float64(count) / timing.Seconds
	server, client := microsEach(after.CPU-before.CPU, float64(count)), timing.CPUMicros/float64(count)
	return load.Metrics{
		"messages": float64(count), "seconds": timing.Seconds, "msg_per_s": s.callRate,
		"server_cpu_us_per_msg": server, "client_cpu_us_per_msg": client, "both_cpu_us_per_msg": server + client,
	}, nil
}
