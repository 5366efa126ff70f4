package scenario

import (
	"context"
	"fmt"
	"time"

	"queend/bench/internal/load"
	"queend/bench/internal/process"
	"queend/bench/internal/report"
)

// settleTime is how long a broker stays idle before its memory and files are measured. It is
// longer than the interval between checkpoints.
const settleTime = 40 * time.Second

// settle waits for settleTime, or for one second in a quick run.
func (r *runner) settle(ctx context.Context) error {
	d := settleTime
	if r.quick {
		d = time.Second
	}
	return r.rest(ctx, d)
}

func (r *runner) rest(ctx context.Context, d time.Duration) error {
	r.say("waiting %v for the background work", d)
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// measureFootprint stores in f the server's memory, number of files and disk use, the last also
// divided by n things.
func measureFootprint(b *load.Fixture, f load.Metrics, n int64, thing string) error {
	u, err := b.Server().Usage()
	if err != nil {
		return err
	}
	size, files, err := process.DiskUse(b.Server().DataDir())
	if err != nil {
		return err
	}
	f["rss_mb"] = load.Round4(float64(u.Memory) / (1 << 20))
	f["disk_mb"] = load.Round4(float64(size) / (1 << 20))
	f["files"] = float64(files)
	f["disk_bytes_per_"+thing] = load.Round4(float64(size) / float64(n))
	return nil
}

// measureRestart measures the time from start until healthy, and the memory in use then, after
// a graceful shutdown and after kill -9.
func measureRestart(ctx context.Context, b *load.Fixture, f load.Metrics) error {
	p := b.Server()
	for _, way := range []struct {
		name string
		end  func()
	}{{"boot", p.Stop}, {"boot_after_kill", p.Kill}} {
		way.end()
		began := time.Now()
		if err := p.Start(ctx); err != nil {
			return err
		}
		f[way.name+"_s"] = load.Round4(time.Since(began).Seconds())
		u, err := p.Usage()
		if err != nil {
			return err
		}
		f["rss_after_"+way.name+"_mb"] = load.Round4(float64(u.Memory) / (1 << 20))
	}
	return nil
}

// one runs a row that measures only the broker, which is the row's first entry.
func (r *runner) one(ctx context.Context, f *scenarioFile, work func(b *load.Fixture, found *report.Result) error) ([]report.Result, error) {
	found, err := r.alone(ctx, f, f.Entries[0], work)
	return []report.Result{found}, err
}

// alone starts the system of an entry, calls work and stops the system. An error of work or of the
// stop voids the result.
func (r *runner) alone(ctx context.Context, f *scenarioFile, e rowEntry, work func(b *load.Fixture, found *report.Result) error) (report.Result, error) {
	b, found, err := r.setUp(ctx, f, e)
	if err != nil || b == nil {
		return found, err
	}
	defer b.End()
	if err = work(b, &found); err == nil {
		err = b.Quit()
	}
	if err != nil {
		if ctx.Err() != nil {
			return found, fmt.Errorf("%w (%w)", err, context.Cause(ctx))
		}
		found.Void = fmt.Sprintf("%v\n%s", err, b.Server().LogTail(5))
		return found, nil
	}
	found.Profile, err = r.keepProfile(b.Server(), f.Name, found.Entry)
	return found, err
}
