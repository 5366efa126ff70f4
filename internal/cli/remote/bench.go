package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const benchDescription = `Pushes messages to a new queue, then pops and acknowledges them, and deletes the
queue, also after an error or an interrupt. Pushing ends after -n messages or after
-duration, whichever comes first. The load competes with the broker's other work,
and the command needs the role admin.

Each connection waits for a response before it sends the next request, so the
latencies are those of a saturated broker, and include the time of this client.`

var benchColumns = command.Columns{
	{"PHASE", "push, or pop+ack"},
	{"MESSAGES", "messages that the phase handled"},
	{"MSG/S", "messages per second"},
	{"P50", "the median time of a push, or of a pop with its ack"},
	{"P99", "the time within which 99 % of them ended"},
	{"MAX", "the longest time"},
}

const (
	maxBenchConnections = 256
	maxBenchBatchBytes  = 4 << 20
)

// benchOptions holds the flags of bench.
type benchOptions struct {
	*Remote
	messages, batch, size, partitions, connections int
	duration                                       time.Duration
	prefix                                         string

	queue string
}

func BenchCommand(c *command.Console) *cli.Command {
	b := &benchOptions{messages: 100_000, batch: 100, size: 256, partitions: 100, connections: 4, duration: 10 * time.Second, prefix: "queend-bench-"}
	b.Remote = New(c, "bench", "", "measure a broker with a short load", benchDescription+benchColumns.Help("Columns"))
	b.IntFlag(&b.messages, "n", "maximum number of messages")
	b.DurationFlag(&b.duration, "duration", "maximum time for pushing")
	b.IntFlag(&b.batch, "batch", "messages in one request")
	b.IntFlag(&b.size, "size", "bytes in one payload")
	b.IntFlag(&b.partitions, "partitions", "number of partitions; each push goes to one")
	b.IntFlag(&b.connections, "connections", "concurrent requests")
	b.StringFlag(&b.prefix, "prefix", "how the name of the queue starts, for a token that is limited to some queues")
	return b.Action(0, 0, b.run)
}

func (b *benchOptions) check() error {
	if b.duration <= 0 || b.duration > time.Hour {
		return fmt.Errorf("-duration: %v is not a positive time of at most 1h", b.duration)
	}
	err := cmp.Or(command.InRange("n", b.messages, 1, 10_000_000), command.InRange("batch", b.batch, 1, 10_000), command.InRange("size", b.size, 2, maxBenchBatchBytes),
		command.InRange("partitions", b.partitions, 1, 1_000_000), command.InRange("connections", b.connections, 1, maxBenchConnections))
	if err == nil && b.batch > maxBenchBatchBytes/b.size {
		err = fmt.Errorf("-batch times -size is more than %s", command.FormatBytes(maxBenchBatchBytes))
	}
	return err
}

func (b *benchOptions) run() int {
	if err := b.check(); err != nil {
		return b.UsageError(err)
	}
	b.queue = b.prefix + strings.ToLower(rand.Text())
	// Deleting the queue before it exists proves that it can be cleaned up afterwards.
	if _, err := Request(b.Remote, b.DeleteQueue, b.queue); err != nil {
		return b.Failed(fmt.Errorf("nothing was pushed, because the queue could not be deleted afterwards: %w", err))
	}
	if pauses := b.pauses(); pauses != "" {
		return b.Failed(errors.New(pauses))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	phases, err := b.load(ctx)
	stop()
	// The queue goes first, because printing to a closed pipe ends the process.
	if _, cleanup := Request(b.Remote, b.DeleteQueue, b.queue); cleanup != nil {
		err = errors.Join(err, fmt.Errorf("the queue is left over (%w); remove it with %s", cleanup, b.commandLine("queue delete", nil, b.queue)))
	}
	printRows(b.Remote, benchColumns, phases, func(p *benchPhase) []any {
		ms := func(n float64) string { return fmt.Sprintf("%.1fms", n) }
		return []any{p.Name, p.Messages, command.Bold.Cell(fmt.Sprintf("%.0f", p.Rate)),
			ms(p.P50), ms(p.P99), ms(p.Max)}
	})
	if err != nil {
		return b.Failed(err)
	}
	return exit.OK
}
