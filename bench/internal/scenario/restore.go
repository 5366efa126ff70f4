package scenario

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
	"queend/bench/internal/process"
	"queend/bench/internal/report"
)

// runRestore fills a broker that has a bucket, deletes its directory, and measures the time and the memory of
// queend restore. The memory of the state is that of the broker which then starts on the result.
func runRestore(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		if err := r.fillIDs(ctx, b, int64(b.Shape.Messages)); err != nil {
			return err
		}
		if err := r.awaitJoins(ctx, b); err != nil {
			return err
		}
		b.Server().Stop()
		if err := os.RemoveAll(b.Server().DataDir()); err != nil {
			return err
		}
		r.say("restoring")
		m, err := measureRestore(ctx, b)
		if err != nil {
			return err
		}
		if err := b.Server().Start(ctx); err != nil {
			return err
		}
		if err := measureFootprint(b, m, b.Total, "message"); err != nil {
			return err
		}
		m["restore_mb_beyond_state"] = load.Round4(m["restore_peak_rss_mb"] - m["rss_mb"])
		found.Rounds, found.Median = []load.Metrics{m}, m
		if found.Checked, err = b.Verify(ctx, sampleSize(b)); err != nil {
			return err
		}
		r.say("waiting for the base")
		return awaitBase(ctx, func() (samples, error) { return scrapeAll(ctx, b) })
	})
}

// awaitBase waits until a restored broker has uploaded the first base of its timeline. That can take longer than a
// stop allows, and the broker would then exit with an error.
func awaitBase(ctx context.Context, scrape func() (samples, error)) error {
	for {
		all, err := scrape()
		if err != nil {
			return err
		}
		if at, err := all.value("queend_backup_base_timestamp_seconds"); err != nil || at != 0 {
			return err
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func measureRestore(ctx context.Context, b *load.Fixture) (load.Metrics, error) {
	url, err := peers.BucketURL(b.Server().Dir)
	if err != nil {
		return nil, err
	}
	program, _, _ := b.Server().Args("")
	cmd := exec.CommandContext(ctx, program, "restore", url, b.Server().DataDir())
	cmd.Env = []string{}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("queend restore: %w", err)
	}
	peak, err := process.PeakRSS(cmd.Process.Pid)
	if err := cmp.Or(cmd.Wait(), err); err != nil {
		return nil, fmt.Errorf("queend restore: %w\n%s", err, &out)
	}
	return load.Metrics{
		"restore_s":           load.Round4(time.Since(began).Seconds()),
		"restore_peak_rss_mb": load.Round4(float64(peak) / (1 << 20)),
	}, nil
}
