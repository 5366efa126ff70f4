package client

import "context"

// ackSender has one request in flight at a time. The acks that become ready meanwhile go together in
// the next, so no ack waits for a timer or for another handler.
type ackSender struct {
	ready chan readyAcks
	stop  context.CancelFunc
}

// readyAcks are the acks of one run.
type readyAcks struct {
	acks   []Ack
	result chan error
}

// size counts the acks, and each KiB of their results as one more.
func (r readyAcks) size() int {
	size := len(r.acks)
	for i := range r.acks {
		size += len(r.acks[i].Result) >> 10
	}
	return size
}

// startAckSender returns a sender that outlives ctx, because a shutdown still acks what is done.
func (c *Client) startAckSender(ctx context.Context) *ackSender {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	s := &ackSender{ready: make(chan readyAcks), stop: stop}
	go func() {
		for {
			select {
			case first := <-s.ready:
				c.sendTogether(ctx, s.collect(first))
			case <-ctx.Done():
				return
			}
		}
	}()
	return s
}

// ack has acks sent, and returns the failure of the request or the first rejection among them.
func (s *ackSender) ack(ctx context.Context, acks []Ack) error {
	if len(acks) == 0 {
		return nil
	}
	result := make(chan error, 1)
	select {
	case s.ready <- readyAcks{acks, result}:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// collect adds the runs that are waiting now to first. It stops at a size that the broker still
// handles quickly.
func (s *ackSender) collect(first readyAcks) []readyAcks {
	const enough = 4000
	runs := []readyAcks{first}
	for size := first.size(); size < enough; {
		select {
		case next := <-s.ready:
			runs, size = append(runs, next), size+next.size()
		default:
			return runs
		}
	}
	return runs
}

func (c *Client) sendTogether(ctx context.Context, runs []readyAcks) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	all := make([]Ack, 0, len(runs))
	for _, run := range runs {
		all = append(all, run.acks...)
	}
	results, err := c.AckBatch(ctx, all)
	if results == nil && len(runs) > 1 && mayRefuseResult(err, all) { // only the run at fault must get the error
		c.sendTogether(ctx, runs[:len(runs)/2])
		c.sendTogether(ctx, runs[len(runs)/2:])
		return
	}
	for _, run := range runs {
		if results != nil {
			err, results = firstRejection(results[:len(run.acks)]), results[len(run.acks):]
		}
		run.result <- err
	}
}
