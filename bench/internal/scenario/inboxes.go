package scenario

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

const ephemeralPath = "/api/v1/ephemeral"

// expiryLimit is how long the inboxes may take to expire. It is far above the idle times that the row sets.
const expiryLimit = 2 * time.Minute

// runInboxes makes Shape.Messages ephemeral queues and abandons them. It compares the broker's memory after
// they have expired with that before.
func runInboxes(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		before, err := b.Server().WaitIdle()
		if err != nil {
			return err
		}
		r.say("making %d inboxes", b.Shape.Messages)
		m, err := makeInboxes(ctx, b)
		if err != nil {
			return err
		}
		r.say("waiting for them to expire")
		if err := awaitExpiry(ctx, b); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil {
			return err
		}
		after, err := b.Server().Usage()
		m["rss_with_inboxes_mb"] = m["rss_mb"]
		m["rss_before_mb"], m["rss_mb"] = float64(before.Memory)/(1<<20), float64(after.Memory)/(1<<20)
		m["rss_growth_mb"] = m["rss_mb"] - m["rss_before_mb"]
		found.Rounds, found.Checked = []load.Metrics{m}, int64(b.Shape.Messages)
		found.Median = load.Medians(found.Rounds)
		return err
	})
}

// makeInboxes returns the metrics of making the inboxes, each of which counts as a message.
func makeInboxes(ctx context.Context, b *load.Fixture) (load.Metrics, error) {
	meter, err := b.Meter()
	if err != nil {
		return nil, err
	}
	g, making := errgroup.WithContext(ctx)
	for first := range b.Shape.Connections {
		g.Go(func() (err error) {
			c := client.Caller{Target: b.Server().Target}
			defer c.Close()
			for n := first; n < b.Shape.Messages && err == nil; n += b.Shape.Connections {
				err = abandonInbox(making, &c, n)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	m, err := meter.Stop(int64(b.Shape.Messages), 0)
	if err != nil {
		return nil, err
	}
	count, err := countInboxes(ctx, b)
	if err == nil && count == 0 {
		err = errors.New("the broker lists no inbox")
	}
	m["inboxes_at_once"] = float64(count)
	return m, err
}

// abandonInbox is a caller that gives up waiting. Every second one gets its reply afterwards, which nobody reads.
func abandonInbox(ctx context.Context, c *client.Caller, n int) error {
	var answer struct{ Pushed int }
	err := c.Ask(ctx, "GET", fmt.Sprintf("%s/pop?queue=inbox.%d&wait=true&timeout=1", ephemeralPath, n), nil, 200, &answer)
	if err != nil || n%2 == 0 {
		return err
	}
	reply := fmt.Appendf(nil, `{"queue":"inbox.%d","messages":[{"payload":%s}]}`, n, load.NewPayload(load.Slot{Seq: uint32(n)}, 0))
	err = c.Ask(ctx, "POST", ephemeralPath+"/push", reply, 201, &answer)
	if err == nil && answer.Pushed != 1 {
		err = fmt.Errorf("inbox %d has not taken its reply", n)
	}
	return err
}

// countInboxes reads small pages, because a long response comes in chunks, which the load's client does not read.
func countInboxes(ctx context.Context, b *load.Fixture) (n int, err error) {
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	for after := ""; ; {
		var page struct {
			Queues    []struct{ Queue string }
			Truncated bool
		}
		err = c.Ask(ctx, "GET", ephemeralPath+"/queues?limit=100"+after, nil, 200, &page)
		if n += len(page.Queues); err != nil || !page.Truncated {
			return n, err
		}
		after = "&after=" + page.Queues[len(page.Queues)-1].Queue
	}
}

// awaitExpiry waits until the broker has no inbox. While the last one exists it asks only for that, because
// a long listing would add to the memory that is measured.
func awaitExpiry(ctx context.Context, b *load.Fixture) error {
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	last := fmt.Sprintf("%s/queues/inbox.%d/depth", ephemeralPath, b.Shape.Messages-1)
	for end := time.Now().Add(expiryLimit); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		status, _, err := c.Call(ctx, "GET", last, nil)
		if err != nil {
			return err
		}
		if status != 404 {
			continue
		}
		if count, err := countInboxes(ctx, b); err != nil || count == 0 {
			return err
		}
	}
	return fmt.Errorf("the inboxes have not expired after %v", expiryLimit)
}
