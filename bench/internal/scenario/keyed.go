package scenario

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/report"
)

// runKeys stores many keys with values of 100 bytes, and measures memory and restarts.
func runKeys(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		put := func(dst []byte, i int) []byte {
			return fmt.Appendf(dst, `{"op":"put","ns":"bench","key":"%s","value":"%098d","ttlSeconds":86400}`, scatteredKey(i), i)
		}
		if err := r.measureHolding(ctx, b, found, "/api/v1/kv", `"applied":true`, put); err != nil {
			return err
		}
		found.Rounds = []load.Metrics{found.Median}
		var list struct{ Namespaces []struct{ Keys int } }
		if err := ask(ctx, b, "/api/v1/resources/kv/namespaces", &list); err != nil {
			return err
		}
		if len(list.Namespaces) != 1 || list.Namespaces[0].Keys != b.Shape.Messages {
			return fmt.Errorf("%d keys were stored, and the namespaces are %v", b.Shape.Messages, list.Namespaces)
		}
		return nil
	})
}

// runTimers stores many timers and measures memory and restarts. While those stay pending, each round
// lets a burst of others fall due at one instant.
func runTimers(ctx context.Context, r *runner, f *scenarioFile) ([]report.Result, error) {
	return r.one(ctx, f, func(b *load.Fixture, found *report.Result) error {
		withinADay := func(i int) time.Duration {
			return time.Hour + 23*time.Hour/time.Duration(b.Shape.Messages)*time.Duration(i)
		}
		if err := r.measureHolding(ctx, b, found, "/api/v1/timers", `"ok":true`, scheduleInto("later", b.Shape, withinADay)); err != nil {
			return err
		}
		for i := range f.Rounds {
			r.say("round %d/%d of %d timers that are due at once", i+1, f.Rounds, b.Shape.Turn)
			m, err := measureBurst(ctx, b, fmt.Sprint("burst", i), seconds(f.Seconds))
			if err != nil {
				return err
			}
			found.Rounds = append(found.Rounds, m)
		}
		maps.Copy(found.Median, load.Medians(found.Rounds))
		if left, err := pendingTimers(ctx, b, "later"); err != nil || left != b.Shape.Messages {
			return cmp.Or(err, fmt.Errorf("%d of %d timers are still pending", left, b.Shape.Messages))
		}
		return nil
	})
}

// scatteredKey returns keys that differ, and do not arrive in their order.
func scatteredKey(i int) string { return fmt.Sprintf("k%016x", uint64(i)*0x9e3779b97f4a7c15) }

// scheduleInto returns a function that appends the i-th timer of a queue.
func scheduleInto(queue string, s load.Shape, delay func(i int) time.Duration) func(dst []byte, i int) []byte {
	return func(dst []byte, i int) []byte {
		slot := load.Slot{Partition: uint32(i % s.Partitions), Seq: uint32(i / s.Partitions)}
		dst = fmt.Appendf(dst, `{"op":"schedule","queue":%q,"partition":%q,"timerKey":"%s","txn":"%[3]s","delayMs":%d,"payload":"`,
			queue, load.PartitionName(int(slot.Partition)), scatteredKey(i), delay(i).Milliseconds())
		return append(base64.StdEncoding.AppendEncode(dst, load.NewPayload(slot, 0)), `"}`...)
	}
}

// measureHolding sends Shape.Messages operations. It measures the memory at once, when the broker is
// idle, and after restarts.
func (r *runner) measureHolding(ctx context.Context, b *load.Fixture, found *report.Result, path, success string, op func(dst []byte, i int) []byte) error {
	r.say("storing %d", b.Shape.Messages)
	if err := sendOperations(ctx, b, path, success, b.Shape.Messages, op); err != nil {
		return err
	}
	u, err := b.Server().Usage()
	if err != nil {
		return err
	}
	found.Median, found.Checked = load.Metrics{"rss_busy_mb": load.Round4(float64(u.Memory) / (1 << 20))}, int64(b.Shape.Messages)
	// The merges after such a load can last for most of one wait, and memory is returned only after them.
	if err := cmp.Or(r.settle(ctx), r.settle(ctx)); err != nil {
		return err
	}
	if err := measureFootprint(b, found.Median, int64(b.Shape.Messages), "message"); err != nil {
		return err
	}
	return measureRestart(ctx, b, found.Median)
}

// callOperations is the number of operations in one call of sendOperations.
const callOperations = 250

// sendOperations sends n operations to a batch route, and checks that the result of each has success.
func sendOperations(ctx context.Context, b *load.Fixture, path, success string, n int, op func(dst []byte, i int) []byte) error {
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for range b.Shape.Connections {
		g.Go(func() error {
			c := client.Caller{Target: b.Server().Target}
			defer c.Close()
			for body := []byte(nil); ; {
				first := int(next.Add(callOperations)) - callOperations
				count := min(callOperations, n-first)
				if count <= 0 {
					return nil
				}
				body = append(body[:0], '[')
				for i := range count {
					body = append(op(body, first+i), ',')
				}
				body[len(body)-1] = ']'
				if status, answer, err := c.Call(ctx, "POST", path, body); err != nil || bytes.Count(answer, []byte(success)) != count {
					return cmp.Or(err, fmt.Errorf("%s was answered %d: %.300s", path, status, answer))
				}
			}
		})
	}
	return g.Wait()
}

// measureBurst schedules Shape.Turn timers for the instant after lead. From then on it measures how fast
// they fire, and the latency of pushes at Shape.Rate for as long as the target allows the burst to take.
func measureBurst(ctx context.Context, b *load.Fixture, queue string, lead time.Duration) (load.Metrics, error) {
	n, due := b.Shape.Turn, time.Now().Add(lead)
	if err := sendOperations(ctx, b, "/api/v1/timers", `"ok":true`, n, scheduleInto(queue, b.Shape, func(int) time.Duration { return time.Until(due) })); err != nil {
		return nil, err
	}
	feeders, err := b.Connect(ctx, b.Shape.Flow())
	if err != nil {
		return nil, err
	}
	defer load.CloseFeeders(feeders)
	if time.Until(due) <= 0 {
		return nil, fmt.Errorf("scheduling took longer than %v", lead)
	}
	time.Sleep(time.Until(due))
	m, pushes := load.Metrics{}, load.NewLatencies()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return b.Run(ctx, feeders, load.Pace{Time: seconds(float64(n) / 50_000), Rate: b.Shape.Rate}, pushes)
	})
	g.Go(func() error {
		err := awaitFired(ctx, b, queue, n)
		m["msg_per_s"] = float64(n) / time.Since(due).Seconds()
		return err
	})
	err = g.Wait()
	pushes.Into(m, "push")
	return m, err
}

// awaitFired waits until a queue has no timers, and checks that it then has n messages.
func awaitFired(ctx context.Context, b *load.Fixture, queue string, n int) error {
	for left := n; left > 0; time.Sleep(10 * time.Millisecond) {
		var err error
		if left, err = pendingTimers(ctx, b, queue); err != nil {
			return err
		}
	}
	var detail struct{ Totals struct{ Total int } }
	if err := ask(ctx, b, "/api/v1/resources/queues/"+queue, &detail); err != nil || detail.Totals.Total != n {
		return cmp.Or(err, fmt.Errorf("%d timers have left %d messages", n, detail.Totals.Total))
	}
	return nil
}

func pendingTimers(ctx context.Context, b *load.Fixture, queue string) (int, error) {
	var answer struct{ Count int }
	err := ask(ctx, b, "/api/v1/timers/"+queue+"?mode=count&prefix=k", &answer)
	return answer.Count, err
}

func ask(ctx context.Context, b *load.Fixture, path string, answer any) error {
	c := client.Caller{Target: b.Server().Target}
	defer c.Close()
	return c.Ask(ctx, "GET", path, nil, 200, answer)
}
