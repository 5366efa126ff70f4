package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

const (
	maxRetryAfter = time.Hour   // the longest delay that an endpoint can ask for
	maxBackoff    = time.Minute // the longest delay that forward chooses
	optionsMaxAge = time.Minute // of what forward knows about the queue's retry delay
)

// forwarder is the forward command, a worker whose handler posts each message to an endpoint.
type forwarder struct {
	*Remote
	options              client.ConsumeOptions
	to                   string
	secretFiles, headers []string
	requestTimeout       time.Duration

	endpoint            *endpoint
	throttle            *throttle
	stop                context.CancelCauseFunc
	attempts, delivered atomic.Int64

	mu          sync.Mutex
	queueDelay  time.Duration // its redeliveryDelayMs
	optionsRead time.Time
}

func ForwardCommand(c *command.Console) *cli.Command {
	f := &forwarder{requestTimeout: 30 * time.Second, options: client.ConsumeOptions{Concurrency: 16, Worker: "forward"}}
	f.Remote = New(c, "forward", "QUEUE", "deliver messages as HTTP requests",
		`Posts the payload of each message to a URL, in the order of each partition, until
it is stopped. A 2xx completes the message. While the endpoint is down or overloaded,
the command slows down and charges no retry budget. A message that fails on its own
is charged, and in the end becomes a dead letter. If no other message shows which it
is, the status decides: a lone message is charged for a 500 or a timeout, but not
for 502, 503 or 504. A 429 is never charged. A 410 ends the command.`+filterHelp)
	f.StringFlag(&f.to, "to", "the `URL` to post to (required)")
	f.StringFlag(&f.options.Group, "group", "consumer group (default: the queue's own group)")
	f.StringFlag(&f.options.Mode, "mode", "where a new group starts: new or all")
	f.filterFlag(&f.options.Where, groupWhereUsage)
	f.ListFlag(&f.secretFiles, "secret-file", "sign requests as Standard Webhooks, with each secret in this `FILE`")
	f.ListFlag(&f.headers, "header", "add the header `NAME:VALUE` to each request")
	f.IntFlag(&f.options.Concurrency, "concurrency", "how many partitions have a request open at once")
	f.DurationFlag(&f.requestTimeout, "request-timeout", "timeout of each request to the endpoint")
	return f.Action(1, 1, f.run)
}

func (f *forwarder) run() int {
	if err := f.prepare(); err != nil {
		return f.UsageError(err)
	}
	// This also reports a wrong address of the broker at once, which Consume would try for ever.
	if err := f.readOptions(context.Background()); err != nil {
		return f.Failed(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A second Ctrl-C ends the process at once. A second SIGTERM must not, because timeout(1) sends two.
	defer context.AfterFunc(ctx, func() { signal.Reset(os.Interrupt) })()

	ctx, f.stop = context.WithCancelCause(ctx)
	defer f.stop(nil)

	f.Note("posting the messages of %q to %s", f.options.Queue, f.endpoint.url.Host)
	f.noteStart(f.options.Queue, f.options.Group, f.options.Mode)
	f.options.OnError = func(err error) {
		if !errors.Is(err, errDisplaced) {
			f.Note("%v", err)
		}
	}
	if err := f.Consume(ctx, f.options, f.deliver); err != nil {
		return f.Failed(err)
	}
	if errors.Is(context.Cause(ctx), errGone) {
		return f.Failed(fmt.Errorf("%w; the messages stay in the queue", errGone))
	}
	attempts, delivered := f.attempts.Load(), f.delivered.Load()
	return f.Result(map[string]int64{"delivered": delivered, "attempts": attempts}, "%d of %d attempts succeeded", delivered, attempts)
}

// prepare validates the flags, and sets up the endpoint.
func (f *forwarder) prepare() (err error) {
	f.options.Queue = f.Arg(0)
	if err := cmp.Or(f.NotEmpty("group"), command.OneOf("mode", f.options.Mode, "new", "all"),
		command.InRange("concurrency", f.options.Concurrency, 1, 10_000)); err != nil {
		return err
	}
	if f.options.Queue == "" {
		return errors.New("the name of the queue is empty")
	}
	if f.requestTimeout <= 0 {
		return fmt.Errorf("-request-timeout: %v is not a positive time", f.requestTimeout)
	}
	if f.endpoint, err = newEndpoint(f.to, f.options.Concurrency); err != nil {
		return fmt.Errorf("-to: %w", err)
	}
	if f.endpoint.headers, err = parseHeaders(f.headers); err != nil {
		return fmt.Errorf("-header: %w", err)
	}
	for _, path := range f.secretFiles {
		if path == "" {
			return errors.New("-secret-file is empty; give it a value or leave it out")
		}
		signers, err := readSigners(path)
		if err != nil {
			return fmt.Errorf("-secret-file: %w", err)
		}
		f.endpoint.signers = append(f.endpoint.signers, signers...)
	}
	f.throttle = newThrottle(f.options.Concurrency)
	return nil
}

// deliver posts m when the throttle allows it, and turns the result into its ack (FL50, FL51).
func (f *forwarder) deliver(handling context.Context, m client.Message) error {
	waiting, cancel := untilExpiry(handling, m)
	defer cancel()
	a, err := f.throttle.begin(waiting, cmp.Or(m.OriginalID, m.ID)) // a replay is no second failing message
	if errors.Is(err, errDisplaced) {
		return client.RetryAfter(backoff(m.Attempt), err)
	}
	if err != nil {
		return client.RetryAfter(time.Millisecond, errors.New("it was not sent")) // 0 would mean the queue's delay
	}

	// A shutdown lets the request finish. A lost lease does not, because another worker may have the partition.
	leased := client.LeaseContext(handling)
	f.attempts.Add(1)
	r := f.endpoint.try(leased, m, f.requestTimeout)
	if errors.Is(r.err, errGone) {
		f.stop(errGone) // before the throttle lets the next message go
		r.err = client.RetryAfter(time.Millisecond, errGone)
	}
	v := f.throttle.end(a, r)
	switch {
	case r.outcome == accepted:
		f.delivered.Add(1)
		return nil
	case r.outcome == abandoned:
		return r.err
	case !v.charged && (r.outcome != unclear || r.retryAfter > 0):
		return client.RetryAfter(cmp.Or(r.retryAfter, v.delay(m.Attempt)), r.err)
	case r.retryAfter > 0:
		return client.FailAfter(r.retryAfter, r.err)
	}
	return f.fail(leased, m, v, r.err)
}

// untilExpiry returns a context that ends when m expires, so that it is not posted late. It lasts at least a second,
// because the broker has just delivered m, and this machine's clock may be ahead.
func untilExpiry(ctx context.Context, m client.Message) (context.Context, context.CancelFunc) {
	expiry, err := time.Parse(time.RFC3339Nano, m.ExpiresAt)
	if err != nil { // it has no lifetime
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, max(time.Until(expiry), time.Second))
}

// fail returns the ack for a failure that may be the fault of m, so that the queue's retry delay applies.
func (f *forwarder) fail(leased context.Context, m client.Message, v verdict, cause error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.optionsRead) > optionsMaxAge {
		if err := f.readOptions(leased); err != nil {
			cause = fmt.Errorf("%w; the queue's options could not be read again: %w", cause, err)
		}
	}
	delay := v.delay(m.Attempt)
	if v.stalled {
		cause = fmt.Errorf("%w; this counts as an outage, because other messages fail too; "+
			"if the message is at fault, queend why shows how to skip it", cause)
	}
	if !v.charged {
		return client.RetryAfter(max(delay, min(f.queueDelay, maxBackoff)), cause)
	}
	if f.queueDelay > 0 {
		return client.FailAfter(0, cause)
	}
	return client.FailAfter(delay, cause)
}

// readOptions reads the retry delay of the queue. One that does not exist yet has none, but
// a pop with a filter would not create it. The read ends with wanted, because handlers that outlast their leases
// would end the command.
func (f *forwarder) readOptions(wanted context.Context) error {
	ctx, cancel := f.Context(0)
	defer cancel()
	defer context.AfterFunc(wanted, cancel)()
	detail, err := f.QueueSummary(ctx, f.options.Queue)
	f.optionsRead = time.Now()
	var options struct{ RedeliveryDelayMs int64 }
	if err == nil {
		err = json.Unmarshal(detail.Options, &options)
	}
	if err != nil && (!lacksResource(err) || f.options.Where != "") {
		return err
	}
	f.queueDelay = time.Duration(options.RedeliveryDelayMs) * time.Millisecond
	return nil
}

// backoff returns the delay after a delivery attempt, which doubles from one second.
func backoff(attempt int64) time.Duration {
	return min(time.Second<<min(max(attempt-1, 0), 10), maxBackoff)
}
