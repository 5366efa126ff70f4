package broker

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// load is producers and consumers on a broker whose storage works without
// pause.
type load struct {
	t    *testing.T
	b    *Broker
	stop chan struct{}
	mu   sync.Mutex
	sent map[string]queend.ID // transaction id to message id
	got  map[string]int
}

const (
	loadQueues = 3
	loadParts  = 5
)

// produce pushes n batches of ten, each id twice: in its batch and again.
func (l *load) produce(who, n int) {
	for i := range n {
		var items []produce.PushItem
		for j := range 10 {
			items = append(items, produce.PushItem{
				Queue: fmt.Sprint("q", i%loadQueues), Partition: fmt.Sprint("p", j%loadParts),
				TxnID: fmt.Appendf(nil, "%d-%d-%d", who, i, j), Payload: fmt.Appendf(nil, `"%0*d"`, 1+i%700, j),
			})
		}
		l.push(items, produce.PushQueued)
		l.push(items, produce.PushDuplicate)
	}
}

func (l *load) push(items []produce.PushItem, want produce.PushStatus) {
	res, err := l.b.Producer.Push(context.Background(), nil, state.DefaultTenant, nil, items)
	if err != nil {
		l.t.Error(err)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range res {
		txn := r.Queue + "/" + string(r.TxnID)
		switch {
		case r.Status != want:
			l.t.Errorf("item %s: %+v, want status %d", txn, r, want)
		case want == produce.PushDuplicate && !r.ID.IsZero() && l.sent[txn] != r.ID:
			l.t.Errorf("item %s: original %v, want %v", txn, r.ID, l.sent[txn])
		case want == produce.PushQueued:
			l.sent[txn] = r.ID
		}
	}
}

// consume pops and acks until everything is stopped and the queue is empty.
func (l *load) consume(queue string) {
	for {
		stopped := false
		select {
		case <-l.stop:
			stopped = true
		default:
		}
		res, err := l.b.Consumer.Pop(context.Background(), consume.PopRequest{
			Tenant: state.DefaultTenant, Queue: queue, Group: "g", Mode: "all", Batch: 40, Partitions: 3, Wait: !stopped, TimeoutMS: 200,
		})
		if err != nil {
			l.t.Error(err)
			return
		}
		if len(res.Messages) == 0 {
			if stopped {
				return
			}
			continue
		}
		l.ack(res)
	}
}

func (l *load) ack(res *consume.PopResult) {
	var items []consume.AckItem
	l.mu.Lock()
	for i := range res.Messages {
		m := &res.Messages[i]
		l.got[m.Queue+"/"+string(m.TxnID)]++
		items = append(items, consume.AckItem{
			TxnID: m.TxnID, Partition: m.PartitionUUID.String(), Lease: res.LeaseID.String(), Signal: consume.Completed, DelayMS: -1,
		})
	}
	l.mu.Unlock()
	acked, err := l.b.Consumer.Ack(context.Background(), state.DefaultTenant, "g", items)
	if err != nil {
		l.t.Error(err)
		return
	}
	for i, r := range acked {
		if !r.Success {
			l.t.Errorf("ack of %s: %+v", items[i].TxnID, r)
		}
	}
}

func TestNothingIsLostWhileTheStorageWorks(t *testing.T) {
	start, base := time.Now(), time.Now().UnixMicro()
	cfg := testConfig(t.TempDir(), nil)
	cfg.Now = func() int64 { return base + time.Since(start).Microseconds() }
	cfg.DedupCacheBytes, cfg.CheckpointBytes = 40<<10, 64<<10
	cfg.TailBytes, cfg.AdmitBytes = 16<<10, -1
	b := openTest(t, cfg)
	l := &load{t: t, b: b, stop: make(chan struct{}), sent: map[string]queend.ID{}, got: map[string]int{}}
	b.Engine.Locked(func() {
		rec := b.Engine.Begin()
		for q := range loadQueues {
			opts := state.DefaultOptions()
			opts.RetentionEnabled, opts.CompletedRetentionSeconds = true, 1
			rec.Add(&state.QueueSet{
				ID: queend.QueueID(q + 1), UUID: b.Engine.MintID(rec.Timestamp), Tenant: state.DefaultTenant, Name: fmt.Sprint("q", q),
				Created: rec.Timestamp, Options: opts,
			})
		}
		b.Engine.Commit(rec)
	})
	var producers, others sync.WaitGroup
	for who := range 4 {
		producers.Go(func() { l.produce(who, 60) })
	}
	for q := range loadQueues {
		others.Go(func() { l.consume(fmt.Sprint("q", q)) })
	}
	ended := make(chan struct{})
	var keeper sync.WaitGroup
	keeper.Go(func() {
		for {
			select {
			case <-ended:
				return
			default:
				if err := b.Maintain(); err != nil {
					t.Error(err)
				}
			}
		}
	})
	producers.Wait()
	close(l.stop)
	others.Wait()
	close(ended)
	keeper.Wait()
	for txn := range l.sent {
		if l.got[txn] != 1 {
			t.Errorf("%s was delivered %d times", txn, l.got[txn])
		}
	}
	if len(l.sent) != 4*60*10 {
		t.Errorf("%d messages were stored", len(l.sent))
	}
	settled(t, b)
	again := openTest(t, func() engine.Config { c := cfg; c.Dir = copyDir(t, cfg.Dir); return c }())
	sameDump(t, "after the load", dump(t, b), dump(t, again))
}
