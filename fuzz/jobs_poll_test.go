package fuzz

import (
	"context"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/consume"
)

// jobPoll is a long poll that ends without a claim when it is woken, so that it races with no command.
type jobPoll struct {
	group  *jobGroup
	req    consume.PopRequest
	hangUp context.CancelFunc
	ended  chan error
}

// park repeats a pop that was empty as a long poll.
func (r *jobRun) park(g *jobGroup, req consume.PopRequest) {
	r.hangUp()
	r.log("  and waits")
	ctx, cancel := context.WithCancel(context.Background())
	parked, ended := make(chan struct{}), make(chan error, 1)
	req.Wait, req.TimeoutMS = true, 3600_000
	req.StillThere = func() bool { return false }
	req.Watch = func() (<-chan struct{}, func()) {
		close(parked)
		return ctx.Done(), func() {}
	}
	r.poll = &jobPoll{g, req, cancel, ended}
	go func() {
		_, err := r.h.b.Consumer.Pop(ctx, req)
		ended <- err
	}()
	select {
	case <-parked:
	case err := <-ended:
		r.require(false, "P3: a pop was empty, but its repetition does not wait (error: %v)", err)
	}
}

func (r *jobRun) hangUp() {
	if r.poll != nil {
		r.poll.hangUp()
		err := <-r.poll.ended
		r.require(err == nil || refusal(err) == engine.CodeTimeout, "a long poll has failed: %v", err)
		r.poll = nil
	}
}

// verifyPoll checks that the long poll is woken once a job is deliverable (P3).
func (r *jobRun) verifyPoll() {
	if r.poll == nil {
		return
	}
	waiting := slices.DeleteFunc(r.deliverable(r.poll.group, &r.poll.req), r.suspect)
	if len(waiting) == 0 {
		return
	}
	select {
	case err := <-r.poll.ended:
		r.must(err)
		r.poll.hangUp()
		r.poll = nil
	case <-r.h.ctx.Done():
		r.require(false, "P3: the long poll sleeps, but %v is deliverable", waiting[0])
	}
}
