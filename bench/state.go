package main

import (
	"context"
	"fmt"
	"time"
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
func measureFootprint(b *fixture, f metrics, n int64, thing string) error {
	u, err := b.server().usage()
	if err != nil {
		return err
	}
	size, files, err := diskUse(b.server().dataDir())
	if err != nil {
		return err
	}
	f["rss_mb"] = round4(float64(u.memory) / (1 << 20))
	f["disk_mb"] = round4(float64(size) / (1 << 20))
	f["files"] = float64(files)
	f["disk_bytes_per_"+thing] = round4(float64(size) / float64(n))
	return nil
}

// measureRestart measures the time from start until healthy, and the memory in use then, after
// a graceful shutdown and after kill -9.
func measureRestart(ctx context.Context, b *fixture, f metrics) error {
	p := b.server()
	for _, way := range []struct {
		name string
		end  func()
	}{{"boot", p.stop}, {"boot_after_kill", p.kill}} {
		way.end()
		began := time.Now()
		if err := p.start(ctx); err != nil {
			return err
		}
		f[way.name+"_s"] = round4(time.Since(began).Seconds())
		u, err := p.usage()
		if err != nil {
			return err
		}
		f["rss_after_"+way.name+"_mb"] = round4(float64(u.memory) / (1 << 20))
	}
	return nil
}

// one runs a row that measures only the broker, which is the row's first entry.
func (r *runner) one(ctx context.Context, f *scenarioFile, work func(b *fixture, found *result) error) ([]result, error) {
	b, found, err := r.setUp(ctx, f, f.Entries[0])
	if err != nil {
		return nil, err
	}
	if b != nil {
		defer b.end()
		if err := work(b, &found); err != nil {
			if ctx.Err() != nil {
				return nil, fmt.Errorf("%w (%w)", err, context.Cause(ctx))
			}
			found.Void = fmt.Sprintf("%v\n%s", err, b.server().logTail(5))
		} else {
			err := b.quit()
			if err == nil {
				found.Profile, err = r.keepProfile(b.server(), f.Row, found.Entry)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return []result{found}, nil
}
