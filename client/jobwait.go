package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// The waits of one client use at most this many connections for long polls, and for look-ups in their place.
const maxPolls, maxLookUps = 64, 8

// WaitForJob is [Client.WaitForJobs] for one job. If the broker does not know it, the error matches [ErrNotFound].
func (c *Client) WaitForJob(ctx context.Context, ref JobRef) (Job, error) {
	jobs, err := c.WaitForJobs(ctx, []JobRef{ref})
	if err != nil {
		return Job{}, err
	}
	if jobs[0].State == "" {
		return Job{}, ref.NotFound()
	}
	return jobs[0], nil
}

// WaitForJobs is [Client.Jobs] that waits until each job is final or unknown. A job that has failed is no error, so
// check its State. The wait has no limit but ctx, whose error it then returns. It also outlasts a broker that is
// unreachable, and maintenance that keeps a job in the spool.
func (c *Client) WaitForJobs(ctx context.Context, refs []JobRef) ([]Job, error) {
	jobs := make([]Job, 0, len(refs))
	for fruitless := 0; len(jobs) < len(refs); {
		began := time.Now()
		found, err := c.pollJobs(ctx, refs[len(jobs):])
		if err != nil && !transient(err) && !mayBeSpooled(err) {
			return nil, err
		}
		if i := slices.IndexFunc(found, func(j Job) bool { return j.State != "" && !j.State.Final() }); i >= 0 {
			found = found[:i]
		}
		jobs = append(jobs, found...)
		if len(found) > 0 {
			fruitless = 0
			continue
		}
		fruitless++ // a broker that is stopping responds at once, so polls must not follow each other closely
		if !c.sleep(ctx, backoff(fruitless)-time.Since(began)) {
			if err != nil && !errors.Is(err, ctx.Err()) {
				return nil, fmt.Errorf("%w; last attempt: %w", ctx.Err(), err)
			}
			return nil, ctx.Err()
		}
	}
	return jobs, nil
}

// pollJobs is firstJobs in a long poll. If all places for those are taken, it only looks the jobs up, because a
// wait for a place would keep a finished job behind slow ones.
func (c *Client) pollJobs(ctx context.Context, refs []JobRef) ([]Job, error) {
	taken, wait := c.polls, pollTime
	if !taken.takeIfFree() {
		taken, wait = c.lookUps, 0
		select {
		case taken <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	defer taken.give(1)
	ctx, cancel := context.WithTimeout(ctx, wait+requestTimeout)
	defer cancel()
	return c.firstJobs(ctx, refs, wait)
}

func mayBeSpooled(err error) bool {
	failure, isResponse := errors.AsType[*Error](err)
	return isResponse && failure.Code == "maintenance"
}
