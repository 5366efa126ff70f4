package peers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

const (
	nextQueue    = "next"    // gets the follow-ups of a round
	backlogQueue = "backlog" // has the jobs of Shape.Backlog, and is never cleared
)

func (q *Queend) durability() string {
	return "the broker syncs every write, claim and ack before it responds (" + strings.Join(q.env, " ") +
		"); the queues have the options of `queue configure -jobs`"
}

func (q *Queend) clear(ctx context.Context) error {
	if q.shape.Pools {
		return q.Open(ctx, 0) // the pools and the state of their keys last, as they would in a queue that is in use
	}
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	for _, queue := range []string{q.queue, nextQueue} {
		path := "/api/v1/resources/queues/" + queue + "?timers=true"
		if err := c.Ask(ctx, "DELETE", path, nil, 200, &struct{}{}); err != nil {
			return err
		}
	}
	if err := deleteKeys(ctx, &c); err != nil {
		return err
	}
	return q.Open(ctx, 0)
}

// deleteKeys empties the namespace of the drivers, which large values would soon fill.
func deleteKeys(ctx context.Context, c *client.Caller) error {
	query := []byte(`{"namespace":"bench","keysOnly":true,"limit":256}`)
	for {
		var page struct{ Rows []struct{ Key string } }
		err := c.Ask(ctx, "POST", "/api/v1/resources/kv/list", query, 200, &page)
		if err != nil || len(page.Rows) == 0 {
			return err
		}
		body := []byte(`{"operations":[`)
		for _, row := range page.Rows {
			body = fmt.Appendf(body, `{"op":"delete","ns":"bench","key":%q},`, row.Key)
		}
		if err := c.Ask(ctx, "POST", "/api/v1/kv", append(body[:len(body)-1], "]}"...), 200, &struct{}{}); err != nil {
			return err
		}
	}
}

// fill stores the waiting jobs of Shape.Backlog and the queues of Shape.Queues.
func (q *Queend) fill(ctx context.Context) error {
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	payload, stored := q.shape.PayloadTemplate(), uint32(0)
	job := func(dst []byte, _ int) []byte {
		stored++
		load.FillPayload(payload, load.Slot{Seq: stored}, 0)
		return fmt.Appendf(dst, `"preset":"jobs","transactionId":"%s","payload":%s`, rand.Text(), payload)
	}
	const batch = 1000
	for left := q.shape.Backlog; left > 0; left -= batch {
		if err := PushItems(ctx, &c, backlogQueue, min(left, batch), job); err != nil {
			return err
		}
	}
	for i := range q.shape.Queues {
		if err := PushItems(ctx, &c, "other-"+strconv.Itoa(i), 1, job); err != nil {
			return err
		}
	}
	return nil
}

// FillForOperator is fill, after which the backlog gets a last job with the id "last", and its first one fails.
func (q *Queend) FillForOperator(ctx context.Context) error {
	if err := q.fill(ctx); err != nil {
		return err
	}
	c := client.Caller{Target: q.process.Target}
	defer c.Close()
	last := func(dst []byte, _ int) []byte { return append(dst, `"transactionId":"last","payload":1`...) }
	if err := PushItems(ctx, &c, backlogQueue, 1, last); err != nil {
		return err
	}
	var pop struct {
		Messages []struct{ TransactionID, PartitionID, LeaseID string }
	}
	path := "/api/v1/pop/queue/" + backlogQueue + "?batch=1&subscriptionMode=all&consumerGroup=" + loadGroup
	if err := c.Ask(ctx, "GET", path, nil, 200, &pop); err != nil {
		return err
	}
	m := pop.Messages[0]
	ack := fmt.Appendf(nil, `{"transactionId":%q,"partitionId":%q,"leaseId":%q,"consumerGroup":%q,"status":"dlq"}`,
		m.TransactionID, m.PartitionID, m.LeaseID, loadGroup)
	return c.Ask(ctx, "POST", "/api/v1/ack", ack, 200, new(any))
}

func (r *redisPeer) durability() string {
	return "the server is " + r.product + " with appendfsync always, no snapshots and no rewrite of the file"
}

func (r *redisPeer) clear(ctx context.Context) error {
	c, err := r.dial(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	if _, err := c.net.Write(appendCommand(nil, "FLUSHALL", "SYNC")); err != nil {
		return err
	}
	_, err = c.line()
	return err
}

func (p *postgresPeer) durability() string {
	return "the server is PostgreSQL with " + strings.Join(postgresSettings, " ")
}

func (p *postgresPeer) clear(ctx context.Context) error { return p.execute(ctx, "TRUNCATE river_job") }

func (p *postgresPeer) execute(ctx context.Context, statement string) error {
	c, err := p.connect(ctx)
	if err != nil {
		return err
	}
	_, err = c.Exec(ctx, statement)
	return errors.Join(err, c.Close(ctx))
}
