package cli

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
	"queend/internal/program/exit"
)

// topOptions holds the flags of top.
type topOptions struct {
	*remote
	interval time.Duration
	n, lines int
}

var topColumns = columns{
	{"QUEUE", "the name of the queue"},
	{"IN/S", "messages pushed per second since the last refresh"},
	{"OUT/S", "messages popped per second since the last refresh"},
	{"PENDING", pendingMeaning},
	{"PROCESSING", processingMeaning},
	{"MESSAGES", messagesMeaning},
	{"SIZE", sizeMeaning},
}

func topCommand(c *console) *cli.Command {
	t := &topOptions{interval: 2 * time.Second, lines: 20}
	t.remote = c.newRemote("top", "", "watch the busiest queues",
		`Shows the size and the message rates of the queues, busiest first, and refreshes
the display until interrupted.`+topColumns.help("Columns"))
	t.durationFlag(&t.interval, "interval", "time between refreshes")
	t.intFlag(&t.n, "n", "exit after this many refreshes; 0 means never")
	t.intFlag(&t.lines, "lines", "number of queues to show")
	return t.action(0, 0, t.run)
}

func (t *topOptions) run() int {
	if err := cmp.Or(inRange("n", t.n, 0, math.MaxInt32), inRange("lines", t.lines, 1, math.MaxInt32)); err != nil {
		return t.usageError(err)
	}
	if t.interval <= 0 {
		return t.usageError(fmt.Errorf("-interval: %v is no time to wait", t.interval))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := t.loop(ctx)
	if err != nil && !errors.Is(err, context.Canceled) {
		return t.failed(err)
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
		if i == t.n || t.c.outputErr() != nil {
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
	if t.json {
		if now.pauses != "" && now.pauses != before.pauses {
			t.note("%s", now.pauses)
		}
		if len(queues) == 0 && before.at.IsZero() {
			t.note("the broker has no queues")
		}
		for _, q := range queues {
			in, out := rates(before, now, q.Name)
			t.printJSON(map[string]any{
				"time": now.at.UTC().Format(time.RFC3339), "queue": q.Name, "inPerSecond": in, "outPerSecond": out,
				"pending": q.Messages.Pending, "processing": q.Messages.Processing, "messages": q.Messages.Total,
			})
		}
		return
	}
	t.print(t.c.stdout, before, now, queues)
}

func (t *topOptions) print(w io.Writer, before, now *sample, queues []client.Queue) {
	if isTerminal(w) {
		fmt.Fprint(w, "\x1b[H\x1b[2J")
	}
	o := &now.overview
	totals := fmt.Sprintf("%s  %d queues, %d partitions, %d pending, %d processing, %d dead letters",
		now.at.Format(time.TimeOnly), o.Queues, o.Partitions, o.Messages.Pending, o.Messages.Processing, o.Messages.DeadLetter)
	t.c.printf("%s\n\n", paragraph(t.c.width, "", totals))
	if now.pauses != "" {
		t.c.printf("%s\n\n", paragraph(t.c.width, "", now.pauses))
	}
	rows := t.c.newTable(topColumns)
	for _, q := range queues[:min(len(queues), t.lines)] {
		in, out := rates(before, now, q.Name)
		rows.row(q.Name, fmt.Sprintf("%.1f", in), fmt.Sprintf("%.1f", out), highlight(yellow, q.Messages.Pending),
			detail{q.Messages.Processing}, detail{q.Messages.Total}, detail{formatBytes(q.RetainedBytes)})
	}
	rows.flush()
}
