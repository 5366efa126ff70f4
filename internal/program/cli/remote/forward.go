package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/cli/command"
	"queend/internal/program/cli/console"
)

const (
	maxRetryAfter = time.Hour   // the longest delay that an endpoint can ask for
	maxBackoff    = time.Minute // the longest delay that forward chooses
	optionsMaxAge = time.Minute // of what forward knows about the queue's retry delay
)

// forwarder is the forward command, a worker whose handler posts each message to an endpoint.
type forwarder struct {
	*Remote
	options        client.ConsumeOptions
	to, secretFile string
	requestTimeout time.Duration

	endpoint            *endpoint
	attempts, delivered atomic.Int64

	mu          sync.Mutex
	queueDelays bool // the queue has a retry delay
	optionsRead time.Time
}

func ForwardCommand(c *console.Console) *cli.Command {
	f := &forwarder{requestTimeout: 30 * time.Second, options: client.ConsumeOptions{Concurrency: 16, Worker: "forward"}}
	f.Remote = New(c, "forward", "QUEUE", "deliver messages as HTTP requests",
		`Posts the payload of each message to a URL, in the order of each partition, until
it is stopped. A 2xx completes the message. It is tried again without a limit
while there is no connection, and after a 429 or 503 with Retry-After. Any other
response, or a timeout, charges the queue's retry budget.`+filterHelp)
	f.StringFlag(&f.to, "to", "the `URL` to post to (required)")
	f.StringFlag(&f.options.Group, "group", "consumer group (default: the queue's own group)")
	f.StringFlag(&f.options.Mode, "mode", "where a new group starts: new or all")
	f.filterFlag(&f.options.Where, groupWhereUsage)
	f.StringFlag(&f.secretFile, "secret-file", "sign requests as Standard Webhooks, with the secret in this `FILE`")
	f.IntFlag(&f.options.Concurrency, "concurrency", "how many partitions have a request open at once")
	f.DurationFlag(&f.requestTimeout, "request-timeout", "timeout of each request to the endpoint")
	return f.Action(1, 1, f.run)
}

func (f *forwarder) run() int {
	if err := f.prepare(); err != nil {
		return f.UsageError(err)
	}
	// This also reports a wrong address of the broker at once, which Consume would try for ever.
	if err := f.readOptions(); err != nil {
		return f.Failed(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// A second Ctrl-C ends the process at once. A second SIGTERM must not, because timeout(1) sends two.
	defer context.AfterFunc(ctx, func() { signal.Reset(os.Interrupt) })()

	f.Note("posting the messages of %q to %s", f.options.Queue, f.endpoint.url.Host)
	f.noteStart(f.options.Queue, f.options.Group, f.options.Mode)
	f.options.OnError = func(err error) { f.Note("%v", err) }
	if err := f.Consume(ctx, f.options, f.deliver); err != nil {
		return f.Failed(err)
	}
	attempts, delivered := f.attempts.Load(), f.delivered.Load()
	return f.Result(map[string]int64{"delivered": delivered, "attempts": attempts}, "%d of %d attempts succeeded", delivered, attempts)
}

// prepare validates the flags, and sets up the endpoint.
func (f *forwarder) prepare() (err error) {
	f.options.Queue = f.Arg(0)
	if err := cmp.Or(f.NotEmpty("group", "secret-file"), command.OneOf("mode", f.options.Mode, "new", "all"),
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
	if f.secretFile == "" {
		return nil
	}
	if f.endpoint.signer, err = readSigner(f.secretFile); err != nil {
		return fmt.Errorf("-secret-file: %w", err)
	}
	return nil
}

// deliver posts m, and turns the outcome into its ack (FL50, FL51).
func (f *forwarder) deliver(handling context.Context, m client.Message) error {
	// A shutdown lets the request finish. A lost lease does not, because another worker may have the partition.
	ctx, cancel := context.WithTimeout(client.LeaseContext(handling), f.requestTimeout)
	defer cancel()

	f.attempts.Add(1)
	response, err := f.endpoint.post(ctx, m)
	switch {
	case err == nil:
	case errors.Is(ctx.Err(), context.Canceled):
		return err
	case errors.Is(err, errNoConnection):
		return client.RetryAfter(backoff(m.Attempt), err)
	case ctx.Err() != nil:
		return f.fail(m, fmt.Errorf("no response within %v", f.requestTimeout))
	default:
		return f.fail(m, fmt.Errorf("no response: %w", err))
	}

	status := response.StatusCode
	if status/100 == 2 {
		f.delivered.Add(1)
		return nil
	}
	err = fmt.Errorf("the endpoint responded with status %d", status)
	delay, asked := retryAfter(response.Header.Get("Retry-After"), time.Now())
	if asked && (status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable) {
		return client.RetryAfter(delay, err)
	}
	return f.fail(m, err)
}

// fail charges the retry budget. Without any delay, a short fault of the endpoint would spend all of it.
func (f *forwarder) fail(m client.Message, cause error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.optionsRead) > optionsMaxAge {
		if err := f.readOptions(); err != nil {
			cause = fmt.Errorf("%w; the queue's options could not be read again: %w", cause, err)
		}
	}
	if f.queueDelays {
		return client.FailAfter(0, cause)
	}
	return client.FailAfter(backoff(m.Attempt), cause)
}

// readOptions finds out whether the queue has a retry delay. One that does not exist yet has none, but
// a pop with a filter would not create it.
func (f *forwarder) readOptions() error {
	ctx, cancel := f.Context(0)
	defer cancel()
	detail, err := f.QueueSummary(ctx, f.options.Queue)
	f.optionsRead = time.Now()
	var options struct{ RedeliveryDelayMs int64 }
	if err == nil {
		err = json.Unmarshal(detail.Options, &options)
	}
	if err != nil && (!lacksResource(err) || f.options.Where != "") {
		return err
	}
	f.queueDelays = options.RedeliveryDelayMs > 0
	return nil
}

// backoff returns the delay after a delivery attempt, which doubles from one second.
func backoff(attempt int64) time.Duration {
	return min(time.Second<<min(max(attempt-1, 0), 10), maxBackoff)
}
