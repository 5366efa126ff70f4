package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// topOptions holds the flags of top.
type topOptions struct {
	*Remote
	interval time.Duration
	n, lines int
}

var topColumns = command.Columns{
	{"QUEUE", "the name of the queue"},
	{"IN/S", "messages pushed per second since the last refresh"},
	{"OUT/S", "messages popped per second since the last refresh"},
	{"PENDING", pendingMeaning},
	{"PROCESSING", processingMeaning},
	{"MESSAGES", messagesMeaning},
	{"SIZE", sizeMeaning},
}

func TopCommand(c *command.Console) *cli.Command {
	t := &topOptions{interval: 2 * time.Second, lines: 20}
	t.Remote = New(c, "top", "", "watch the busiest queues",
		`Shows the size and the message rates of the queues, busiest first, and refreshes
the display until interrupted.`+topColumns.Help("Columns"))
	t.DurationFlag(&t.interval, "interval", "time between refreshes")
	t.IntFlag(&t.n, "n", "exit after this many refreshes; 0 means never")
	t.IntFlag(&t.lines, "lines", "number of queues to show")
	return t.Action(0, 0, t.run)
}

func (t *topOptions) run() int {
	err := cmp.Or(command.InRange("n", t.n, 0, math.MaxInt32), command.InRange("lines", t.lines, 1, math.MaxInt32))
	if err != nil {
		return t.UsageError(err)
	}
	if t.interval <= 0 {
		return t.UsageError(fmt.Errorf("-interval: %v is no time to wait", t.interval))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = t.loop(ctx)
	if err != nil && !errors.Is(err, context.Canceled) {
		return t.Failed(err)
	}
	return exit.OK
}

// sample is the state of the broker at one refresh.
type sample struct {
	at       time.Time
	overview client.Overview
	queues   []client.Queue
	work     map[string]client.Work
	pauses   string
}

func (t *topOptions) loop(ctx context.Context) error {
	begin := time.Now()
	var before sample
	for i := 1; ; i++ {
		now, err := t.sample(ctx, begin)
		if err != nil {
			return err
		}
		t.show(&before, &now)
		before = now
		if i == t.n || t.OutputErr() != nil {
			return nil
		}
		select {
		case <-time.After(t.interval):
		case <-ctx.Done():
			return nil
		}
	}
}

func (t *topOptions) sample(ctx context.Context, begin time.Time) (l sample, err error) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	l.at = time.Now()
	if l.overview, err = t.Overview(ctx); err != nil {
		return l, err
	}
	if l.queues, err = t.Queues(ctx); err != nil {
		return l, err
	}
	l.pauses = t.pauses()
	l.work, err = t.Workload(ctx, begin)
	return l, err
}

// rates returns the messages pushed and popped per second between two samples.
func rates(before, now *sample, queue string) (in, out float64) {
	seconds := now.at.Sub(before.at).Seconds()
	if before.work == nil || seconds <= 0 {
		return 0, 0
	}
	a, b := before.work[queue], now.work[queue]
	return max(0, float64(b.PushMessages-a.PushMessages)/seconds), max(0, float64(b.PopMessages-a.PopMessages)/seconds)
}

func (t *topOptions) show(before, now *sample) {
	queues := slices.Clone(now.queues)
	busy := func(q client.Queue) float64 {
		in, out := rates(before, now, q.Name)
		return in + out
	}
	slices.SortStableFunc(queues, func(a, b client.Queue) int {
		return cmp.Or(cmp.Compare(busy(b), busy(a)), cmp.Compare(b.Messages.Pending, a.Messages.Pending))
	})
	if t.JSON {
		if now.pauses != "" && now.pauses != before.pauses {
			t.Note("%s", now.pauses)
		}
		if len(queues) == 0 && before.at.IsZero() {
			t.Note("the broker has no queues")
		}
		for _, q := range queues {
			in, out := rates(before, now, q.Name)
			t.PrintJSON(map[string]any{
				"time": now.at.UTC().Format(time.RFC3339), "queue": q.Name, "inPerSecond": in, "outPerSecond": out,
				"pending": q.Messages.Pending, "processing": q.Messages.Processing, "messages": q.Messages.Total,
			})
		}
		return
	}
	t.print(t.Stdout, before, now, queues)
}

func (t *topOptions) print(w io.Writer, before, now *sample, queues []client.Queue) {
	if command.IsTerminal(w) {
		fmt.Fprint(w, "\x1b[H\x1b[2J")
	}
	o := &now.overview
	totals := fmt.Sprintf("%s  %d queues, %d partitions, %d pending, %d processing, %d dead letters",
		now.at.Format(time.TimeOnly), o.Queues, o.Partitions, o.Messages.Pending, o.Messages.Processing, o.Messages.DeadLetter)
	t.Printf("%s\n\n", command.Paragraph(t.Width, "", totals))
	if now.pauses != "" {
		t.Printf("%s\n\n", command.Paragraph(t.Width, "", now.pauses))
	}
	rows := t.NewTable(topColumns)
	for _, q := range queues[:min(len(queues), t.lines)] {
		in, out := rates(before, now, q.Name)
		rows.Row(q.Name, fmt.Sprintf("%.1f", in), fmt.Sprintf("%.1f", out),
			command.Highlight(command.Yellow, q.Messages.Pending), command.Detail(q.Messages.Processing),
			command.Detail(q.Messages.Total), command.Detail(command.FormatBytes(q.RetainedBytes)))
	}
	rows.Flush()
}
