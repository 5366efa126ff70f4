package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// ConsumeOptions holds the settings of [Client.Consume]. Only Queue or Queues is required.
type ConsumeOptions struct {
	Queue     string
	Partition string // empty means all partitions
	Group     string // empty means the default group, or the only group of a job queue
	Mode      string // "all" makes a new named group start at the oldest message
	Worker    string // names this consumer in the lists of leases and workers

	// Batch is the most messages in one pop, 20 by default. With Concurrency it is the most from each
	// partition, and 1 by default.
	Batch int

	// Partitions is the most partitions in one pop. The default is 1, or up to 64 on a parallel queue
	// or with Concurrency.
	Partitions int

	Lease time.Duration // rounded up to seconds; the default is 30 seconds

	// OnError receives the errors after which Consume continues: those of the handler,
	// failed requests and lost leases. It runs in the goroutine that called Consume.
	// The default logs them with package slog.
	OnError func(error)

	// Concurrency is how many partitions are handled at once. Without
	// it, a whole batch is handled before any of it is acked.
	Concurrency int

	// Queues are consumed in addition to Queue, and take turns at the free places. They imply a
	// Concurrency of at least 1. [Message.Queue] tells the handler where a message is from.
	Queues []string

	// Where is the filter of the group, as in [Pop]. Consume returns an error if the group has another one, so
	// leave it out in workers that should follow a [Client.SetFilter].
	Where string

	// ReplaySteps is for tests. It suspends a job for no time after each [Step] that has run, so that its handler
	// starts from the top. That exposes effects outside steps, and code that does not take the same path again.
	ReplaySteps bool
}

const (
	pollTime       = 20 * time.Second // the wait of one long poll
	requestTimeout = 30 * time.Second // after this, the connection of a pop or an ack counts as dead
	settleGrace    = 5 * time.Second  // for the acks of a batch after a shutdown or a lost lease

	// maxRenewalInterval bounds the time until a handler learns of a cancel. A shorter batch costs no renewal.
	maxRenewalInterval = 3 * time.Second

	// signalDelay is how much later than the child of a handler the worker may learn of a shutdown.
	signalDelay = 100 * time.Millisecond

	// popGrace is the age up to which a shutdown lets a pop finish. The response to a young pop is
	// probably on its way, and its messages would stay leased if nobody read it.
	popGrace = 250 * time.Millisecond
)

// Consume passes messages to handle until ctx ends. The messages of a partition are handled one at a
// time and in order. Delivery is at least once.
//
// Without Concurrency, Consume pops a batch, handles it, and acks it at its end. With Concurrency it
// pops a partition for each free place, and acks each partition as soon as it is done, in one request
// with the others that are ready. On a queue with maxRunSeconds, it pops each message when it can start.
//
// Consume renews its leases while handlers run, at least every 3 seconds, and so learns of cancels.
// After a failure, a cancel or a [RetryAfter] it skips the rest of that partition's messages, which the
// broker delivers again. It backs off and continues while the broker is unreachable.
//
// When ctx ends, Consume waits for the running handlers, acks what is done, hands the rest back and
// returns nil. It returns an error if the broker rejects a pop for a lasting reason, such as an invalid
// token, or with [ErrHandlersHang]. A panic of the handler is reported with its stack, acks what is done,
// and then continues in the caller. With Concurrency it ends the program.
func (c *Client) Consume(ctx context.Context, o ConsumeOptions, handle Handler) error {
	if handle == nil {
		return errors.New("a consumer needs a handler")
	}
	s := &session{client: c, options: o, handlerOf: func(Message) TaskHandler { return TaskHandler{handle: handle} }}
	return s.consume(ctx)
}

// consume checks the options, fills in their defaults, and runs the session.
func (s *session) consume(ctx context.Context) error {
	o := &s.options
	queues := slices.Clone(o.Queues)
	if o.Queue != "" {
		queues = append(queues, o.Queue)
	}
	slices.Sort(queues)
	queues = slices.Compact(queues)
	if len(queues) == 0 || queues[0] == "" {
		return errors.New("a consumer needs a queue")
	}
	if o.Batch < 0 || o.Partitions < 0 || o.Lease < 0 || o.Concurrency < 0 {
		return errors.New("the batch size, the number of partitions, the lease and the concurrency must not be negative")
	}
	if o.OnError == nil {
		o.OnError = func(err error) {
			slog.Warn("queend consumer", "queue", strings.Join(queues, ","), "group", o.Group, "error", err)
		}
	}
	o.Lease = time.Duration(wholeSeconds(cmp.Or(o.Lease, 30*time.Second))) * time.Second
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s.stop = stop
	if o.Concurrency == 0 && len(o.Queues) == 0 {
		s.consumeInline(running)
	} else {
		s.consumeConcurrently(running, queues)
	}
	if cause := context.Cause(running); !errors.Is(cause, context.Cause(ctx)) {
		return cause
	}
	return nil
}

// session is one call of Consume or Work. It turns each pop into a batch, and the batch into runs.
type session struct {
	client    *Client
	options   ConsumeOptions
	handlerOf func(Message) TaskHandler
	preset    string // of its pops

	stop func(error)  // begins a shutdown, after which the session returns that error
	hung atomic.Int64 // the handlers that have timed out and given up their places, and still run

	report func(error)                        // passes an error to OnError
	ack    func(context.Context, []Ack) error // makes one call for the acks of a run

	polling sync.RWMutex // each open pop holds it for reading
}

// consumeInline handles each batch as one run.
func (s *session) consumeInline(ctx context.Context) {
	s.report = s.options.OnError
	s.ack = func(ctx context.Context, acks []Ack) error {
		_, err := s.client.AckBatch(ctx, acks)
		return err
	}
	batch := cmp.Or(s.options.Batch, 20)
	pop := Pop{Queue: s.options.Queue, Batch: batch, Partitions: s.options.Partitions, Wait: pollTime}
	for ctx.Err() == nil {
		claimed := s.pop(ctx, pop)
		if len(claimed.Messages) > 0 {
			s.newRuns(ctx, &claimed, claimed.Messages)[0].do(ctx)
			pop.Batch = claimed.runLength(batch)
		}
	}
}

// runLength returns how many messages a run on the queue of a pop should have. A time limit counts from the pop, so
// each message then needs a pop of its own.
func (c *Claimed) runLength(wanted int) int {
	if c.MaxRunSeconds > 0 {
		return 1
	}
	return wanted
}

// pop adds the session's options to p, and repeats it until the broker responds or ctx ends. A lasting
// rejection stops the session.
func (s *session) pop(ctx context.Context, p Pop) Claimed {
	o := &s.options
	p.Partition, p.Group, p.Mode, p.Worker, p.LeaseSeconds = o.Partition, o.Group, o.Mode, o.Worker, wholeSeconds(o.Lease)
	p.Where, p.Preset, p.asWorker = o.Where, s.preset, true
	if o.Concurrency > 1 {
		p.Concurrency = o.Concurrency
	}
	for failures := 1; ctx.Err() == nil; failures++ {
		claimed, err := s.popOnce(ctx, p)
		switch {
		case err == nil && len(claimed.Messages) == 0 && p.Wait > 0 && endedEarly(claimed.sent):
			s.client.sleep(ctx, backoff(failures))
		case err == nil:
			for i := range claimed.Messages {
				claimed.Messages[i].Queue = p.Queue
			}
			return claimed
		case ctx.Err() != nil:
		case transient(err):
			// If the pop took a lease, its messages return when that lease expires.
			s.report(fmt.Errorf("pop: %w", err))
			s.client.sleep(ctx, backoff(failures))
		default:
			s.stop(fmt.Errorf("queue %q: %w", p.Queue, err))
		}
	}
	return Claimed{}
}

// endedEarly reports whether an empty long poll was too short to be repeated at once. A proxy may have responded.
func endedEarly(sent time.Time) bool { return time.Since(sent) < time.Second }

func (s *session) popOnce(consuming context.Context, p Pop) (Claimed, error) {
	s.polling.RLock()
	defer s.polling.RUnlock()
	start := time.Now()
	ctx, cancel := s.outlive(consuming, requestTimeout, func() time.Duration { return popGrace - time.Since(start) })
	defer cancel()
	claimed, err := s.client.Claim(ctx, p)
	claimed.sent = start
	return claimed, err
}

// awaitPops waits until no pop is open. During a shutdown an ack must do so first: the message that it frees could
// go to a pop that is just hanging up, and would then stay leased.
func (s *session) awaitPops() {
	s.polling.Lock()
	defer s.polling.Unlock()
}

// outlive returns a context that ends after timeout, or grace after consuming has ended.
func (s *session) outlive(consuming context.Context, timeout time.Duration, grace func() time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(consuming), timeout)
	unwatch := context.AfterFunc(consuming, func() {
		s.client.sleep(ctx, grace())
		cancel()
	})
	return ctx, func() {
		unwatch()
		cancel()
	}
}
