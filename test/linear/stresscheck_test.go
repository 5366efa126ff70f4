package linear

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"queend/internal/inspect"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/test/shortcut"
)

// stranded is how long a pop may wait while messages are ready. Delays and windows of exact queues
// last a second.
const stranded = 10 * time.Second

// watcher detects pops that keep waiting although messages are ready. It repeatedly parks a pop
// of its own on every exact queue and group, and polls the ready count meanwhile.
func (x *stress) watcher() {
	for i := range x.queues {
		for _, group := range stressGroups {
			x.crew.Go(func() { x.watch(queueName(exactQueue, i), group) })
		}
	}
}

func (x *stress) watch(queue, group string) {
	for !x.stop.Load() && !x.Failed() {
		ctx, leave := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() {
			defer close(done)
			req := consume.PopRequest{
				Tenant: state.DefaultTenant, Queue: queue, Group: group, Mode: "all", Batch: 1, Wait: true, TimeoutMS: 20000, LeaseSeconds: 1,
			}
			asked := x.cfg.Now()
			res, err := x.b.Consumer.Pop(ctx, req)
			if err != nil && !tolerable(err) {
				x.Errorf("pop: %v", err)
			}
			if err != nil || len(res.Messages) == 0 {
				return
			}
			if err := x.ledger.delivered(res, &req, asked, x.cfg.Now()); err != nil {
				x.Error(err)
				return
			}
			x.ledger.ending(res)
			x.b.Consumer.GiveBack(ctx, res)
		}()
		since := time.Now() // every poll since then found messages ready
		for waiting := true; waiting; {
			select {
			case <-done:
				waiting = false
			case <-time.After(20 * time.Millisecond):
				if x.stop.Load() {
					leave()
				}
				d, err := shortcut.Depth(context.Background(), x.b.Query, state.DefaultTenant, queue, &group)
				if err != nil {
					x.Errorf("depth: %v", err)
					d = &inspect.Depth{}
				}
				if d.Ready == 0 {
					since = time.Now()
				}
				if time.Since(since) > stranded {
					x.Errorf("a pop of %s for %s is parked although %d messages were ready for %v", queue, group, d.Ready, stranded)
					leave()
					since = time.Now()
				}
			}
		}
		leave()
		time.Sleep(10 * time.Millisecond) // leave messages for the other clients
	}
}

// settleDown consumes the rest, popping only by queue, because a pop that names the partition
// would hide that the broker forgot to offer it (F21). One consumer per queue and group is
// enough.
func (x *stress) settleDown() {
	x.Helper()
	ctx := context.Background()
	for i := range x.queues {
		queue := queueName(exactQueue, i)
		for _, group := range stressGroups {
			for end := time.Now().Add(patience); ; {
				d, err := shortcut.Depth(ctx, x.b.Query, state.DefaultTenant, queue, &group)
				x.must(err)
				if d.Pending == 0 {
					break
				}
				if time.Now().After(end) {
					x.Fatalf("%s for %s: %d pending, %d ready, and no pop gets them", queue, group, d.Pending, d.Ready)
				}
				x.takeAll(queue, group)
			}
		}
	}
	if missing := x.ledger.missing(); len(missing) > 0 {
		x.Fatalf("%d messages were never delivered: %v", len(missing), missing[:min(len(missing), 10)])
	}
}

// takeAll pops and completes one large batch.
func (x *stress) takeAll(queue, group string) {
	x.Helper()
	ctx := context.Background()
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: queue, Group: group, Mode: "all", Batch: 500, Partitions: 64, Wait: true, TimeoutMS: 500, LeaseSeconds: 30,
	}
	asked := x.cfg.Now()
	res, err := x.b.Consumer.Pop(ctx, req)
	x.must(err)
	if len(res.Messages) == 0 {
		return
	}
	x.must(x.ledger.delivered(res, &req, asked, x.cfg.Now()))
	x.ledger.ending(res)
	var items []consume.AckItem
	for i := range res.Messages {
		m := &res.Messages[i]
		items = append(items, consume.AckItem{
			TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: consume.Completed, DelayMS: -1,
		})
	}
	said, err := x.b.Consumer.Ack(ctx, state.DefaultTenant, group, items)
	x.must(err)
	for i := range said {
		if !said[i].Success {
			x.Fatalf("%s of %s for %s: %+v", items[i].TxnID, queue, group, said[i])
		}
	}
	x.ledger.settled(res, items, said)
}

// reopens closes and reopens the broker and checks that all readable state is unchanged.
func (x *stress) reopens() {
	x.Helper()
	for range 2 {
		before := x.dumpState()
		x.must(x.b.Close(context.Background()))
		x.open()
		if after := x.dumpState(); after != before {
			x.Fatalf("after a restart:\n%s", differences(before, after))
		}
	}
}

// differences are the lines that differ.
func differences(before, after string) string {
	var out []string
	b := strings.Split(after, "\n")
	for i, line := range strings.Split(before, "\n") {
		if i >= len(b) || b[i] != line {
			out = append(out, "- "+line)
			if i < len(b) {
				out = append(out, "+ "+b[i])
			}
		}
	}
	return strings.Join(out[:min(len(out), 20)], "\n")
}

// dumpState prints all readable state except ages.
func (x *stress) dumpState() string {
	x.Helper()
	ctx := context.Background()
	var out strings.Builder
	print := func(name string, v any) {
		text, err := json.Marshal(v)
		x.must(err)
		fmt.Fprintf(&out, "%s %s\n", name, text)
	}
	queues, err := shortcut.Queues(ctx, x.b.Query, state.DefaultTenant)
	x.must(err)
	for _, q := range queues {
		d, err := shortcut.QueueDetail(ctx, x.b.Query, state.DefaultTenant, q.Name)
		x.must(err)
		print("options "+q.Name, d.Values)
		var entries []inspect.FetchEntry
		for _, p := range d.Partitions {
			p.Counts.Processing = 0 // leases end
			print("partition", p)
			entries = append(entries, inspect.FetchEntry{
				Queue: q.Name, Partition: p.Name, Offset: 0, MaxBytes: 1 << 20,
			})
		}
		x.messages(print, entries)
		for _, group := range stressGroups {
			depth, err := shortcut.Depth(ctx, x.b.Query, state.DefaultTenant, q.Name, &group)
			x.must(err)
			for _, r := range depth.Partitions {
				print("depth", []any{q.Name, group, r.Partition, r.Pending})
			}
		}
		letters, err := x.b.DeadLetters.DeadLetters(ctx,
			deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: &q.Name})
		x.must(err)
		print("letters", letters)
	}
	return out.String()
}

// messages prints the contents of the partitions.
func (x *stress) messages(print func(string, any), entries []inspect.FetchEntry) {
	x.Helper()
	for _, e := range entries {
		got, err := x.b.Query.Fetch(context.Background(), inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{e}})
		x.must(err)
		if got[0].Error == inspect.FetchOutOfRange {
			e.Offset = got[0].LogStart
			got, err = x.b.Query.Fetch(context.Background(), inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{e}})
			x.must(err)
		}
		print("messages of "+e.Queue+" "+e.Partition, got[0])
	}
}
