package upgrade

import (
	"fmt"

	"gotest.tools/v3/assert"
)

// producer is the only writer of a partition. It repeats a push until that is acknowledged, so the
// partition must hold exactly its messages.
type producer struct {
	c                *client
	queue, partition string
	spooled          bool // push maintenance is on
	pushed           []record
}

func (p *producer) step() (bool, error) {
	var (
		items   []object
		records []record
		results []pushResult
	)
	for i := range 3 {
		id := fmt.Sprint(p.partition, len(p.pushed)+i)
		r := record{id, object{"of": id, "text": "naïve \"☃\""}}
		records = append(records, r)
		items = append(items, object{"queue": p.queue, "partition": p.partition, "transactionId": id, "payload": r.Payload})
	}
	repeated, err := p.c.repeat("POST /api/v1/push", object{"items": items}, &results)
	if err != nil {
		return false, err
	}
	for i, r := range results {
		stored := r.Status == "queued" && r.Offset == len(p.pushed)+i || r.Status == "duplicate" && repeated
		if p.spooled && r.Status != "buffered" || !p.spooled && !stored {
			return false, fmt.Errorf("the push of %v got %+v", items[i], r)
		}
	}
	p.pushed = append(p.pushed, records...)
	return true, nil
}

func (p *producer) check() { assert.DeepEqual(p.c.t, p.c.fetch(p.queue, p.partition), p.pushed) }

// consumer is a group that reads the queue "orders". It does not repeat a request, but pops again.
type consumer struct {
	c       *client
	group   string
	sources []*producer
	done    map[string]int // for each partition, the offset after the last ack that has succeeded
}

func newConsumer(c *client, group string, sources []*producer) consumer {
	return consumer{c, group, sources, map[string]int{}}
}

// consume pops messages of one partition, and has them acked by commit.
func (g *consumer) consume(commit func([]message) (success bool, err error)) (bool, error) {
	var got batch
	err := g.c.try("GET /api/v1/pop/queue/orders?batch=50&leaseSeconds=2&consumerGroup="+g.group, nil, &got)
	if err != nil || len(got.Messages) == 0 {
		return false, err
	}
	first := got.Messages[0]
	if first.Offset < g.done[first.Partition] {
		return false, fmt.Errorf("%+v is delivered after its ack", first)
	}
	success, err := commit(got.Messages)
	if success {
		g.done[first.Partition] = first.Offset + len(got.Messages)
	}
	return success, err
}

func (g *consumer) drain(w worker) {
	await(g.c.t, g.group+" has consumed everything", func() bool {
		_, err := w.step()
		assert.NilError(g.c.t, err)
		var depth struct{ Pending, Processing int }
		g.c.must("GET /api/v1/resources/queues/orders/depth?group="+g.group, nil, &depth)
		return depth.Pending+depth.Processing == 0
	})
}

// forwarder copies each order to the queue "receipts", in one transaction with its ack. That queue
// detects no duplicates, so it shows a transaction that was applied twice.
type forwarder struct{ consumer }

func (f *forwarder) step() (bool, error) {
	return f.consume(func(messages []message) (bool, error) {
		var operations []object
		for _, m := range messages {
			copied := object{"queue": "receipts", "partition": m.Partition, "transactionId": m.TransactionID, "payload": m.Data}
			operations = append(operations, m.ack("completed"), object{"type": "push", "items": []object{copied}})
		}
		var result struct{ Success bool }
		err := f.c.try("POST /api/v1/transaction", object{"operations": operations}, &result)
		return result.Success, err
	})
}

func (f *forwarder) check() {
	f.drain(f)
	for _, p := range f.sources {
		assert.DeepEqual(f.c.t, f.c.fetch("receipts", p.partition), p.pushed)
	}
}

// counter is a stream processor that counts the orders of each partition in a state row.
type counter struct {
	consumer
	query        string
	partitionIDs map[string]string
}

func (s *counter) count(partition string) (int, error) {
	var state struct {
		Rows [1]struct{ Value struct{ Count int } }
	}
	err := s.c.try("POST /streams/v1/state/get", object{"query_id": s.query, "partition_id": s.partitionIDs[partition]}, &state)
	return state.Rows[0].Value.Count, err
}

func (s *counter) step() (bool, error) {
	return s.consume(func(messages []message) (bool, error) {
		first, last := messages[0], messages[len(messages)-1]
		s.partitionIDs[first.Partition] = first.PartitionID
		count, err := s.count(first.Partition)
		if err != nil {
			return false, err
		}
		if count != first.Offset {
			return false, fmt.Errorf("the state counts %d messages before %+v", count, first)
		}
		var result struct{ Success bool }
		err = s.c.try("POST /streams/v1/cycle", object{
			"query_id": s.query, "partition_id": first.PartitionID, "consumer_group": s.group,
			"state_ops": []object{{"type": "upsert", "key": "all", "value": object{"count": count + len(messages)}}},
			"ack":       object{"transactionId": last.TransactionID, "leaseId": last.LeaseID},
		}, &result)
		return result.Success, err
	})
}

func (s *counter) check() {
	s.drain(s)
	for _, p := range s.sources {
		count, err := s.count(p.partition)
		assert.NilError(s.c.t, err)
		assert.Equal(s.c.t, count, len(p.pushed))
	}
}
