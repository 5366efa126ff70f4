package cli

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"queend/client"
)

// The pipeline moves in steps. In each, customers order, and the workers take what is waiting.
const (
	past       = time.Hour
	coarseStep = 30 * time.Second
	fineStep   = 3 * time.Second // for the last minute or two, from which the current rates come
	liveStep   = 500 * time.Millisecond
)

// incident is something that happens once in the past, at a multiple of coarseStep.
type incident func(ctx context.Context, s *shop) error

// incidents are keyed by the time since the shop opened.
var incidents = map[time.Duration]incident{
	0: func(ctx context.Context, s *shop) (err error) {
		for _, q := range queues {
			_, failed := s.client.Configure(ctx, client.QueueConfig{Queue: q.name, Options: map[string]any{
				"leaseTime": 60, "retryLimit": q.retryLimit, "retentionEnabled": true, "retentionSeconds": 4 * 3600,
			}})
			err = errors.Join(err, failed)
		}
		s.unlucky = true
		return errors.Join(err, openImages(ctx, s), openExports(ctx, s))
	},
	time.Minute:     scheduleNewsletter,
	8 * time.Minute: completeExport,
	// The mail provider is down for a while, which leaves a hill in the chart of the backlog.
	14 * time.Minute: func(ctx context.Context, s *shop) error {
		_, err := s.client.Pause(ctx, client.Subscription{Queue: "emails", Group: "mailer"}, 0)
		return err
	},
	23 * time.Minute: func(ctx context.Context, s *shop) error {
		_, err := s.client.Resume(ctx, client.Subscription{Queue: "emails", Group: "mailer"})
		return err
	},
	31 * time.Minute: func(ctx context.Context, s *shop) error {
		_, err := s.client.Configure(ctx, client.QueueConfig{Queue: "webhooks", Merge: true, Options: map[string]any{"leaseTime": 120}})
		return err
	},
	36 * time.Minute: cancelExport,
	42 * time.Minute: func(ctx context.Context, s *shop) error {
		return s.push(ctx, []client.Item{s.newOrder(stuckCustomer, "")})
	},
	47 * time.Minute: completeExport,
	50 * time.Minute: uploadCatalogue,
	53 * time.Minute: func(_ context.Context, s *shop) error {
		s.absent = "search-index"
		return nil
	},
	// The last failures have time to become dead letters, so that only one partition stays stuck.
	55 * time.Minute: func(_ context.Context, s *shop) error {
		s.unlucky = false
		return nil
	},
}

// playPast plays from the opening of the shop until the clock has caught up. maintain does the
// broker's background work, whose timers do not follow the jumps.
func (s *shop) playPast(ctx context.Context, now *clock, maintain func() error) error {
	s.opened = s.opened.Truncate(time.Minute)
	for since, step := time.Duration(0), coarseStep; s.opened.Add(since).Before(now.real()); since += step {
		if since == past-time.Minute {
			step = fineStep
		}
		if at := s.opened.Add(since); at.After(now.time()) {
			now.set(at)
		}
		s.now = now.time()
		if happen := incidents[since]; happen != nil {
			if err := happen(ctx, s); err != nil {
				return err
			}
		}
		if err := errors.Join(s.produce(ctx, step), s.work(ctx, step)); err != nil {
			return err
		}
		if (since+step)%time.Minute == 0 {
			if err := maintain(); err != nil {
				return err
			}
		}
	}
	now.behind.Store(0)
	return nil
}

// playLive goes on until ctx ends. The workers keep their leases from one step to the next, so that
// there are some to see. Errors do not end it, because the user is free to break the pipeline.
func (s *shop) playLive(ctx context.Context, now *clock, log *slog.Logger) {
	tick := time.NewTicker(liveStep)
	defer tick.Stop()
	var exporting sync.WaitGroup
	defer exporting.Wait()
	exporting.Go(func() { runExporter(ctx, s.client, exportStep, log) })
	for failing := false; ; {
		s.now = now.time()
		err := errors.Join(s.finish(ctx), s.produce(ctx, liveStep), s.requestExportIfDue(ctx))
		for _, g := range groups {
			err = errors.Join(err, s.claim(ctx, g, liveStep))
		}
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("a request of the pipeline failed; it keeps trying", "error", err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
