package client

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Pop holds the parameters of a pop. For zero values the broker uses its defaults.
type Pop struct {
	Queue, Partition, Group, Mode string
	Batch, Partitions             int
	Wait                          time.Duration
	LeaseSeconds                  int
	AutoAck                       bool
	Worker                        string // names the caller in the lists of leases and workers
	PerPartition                  int    // the most messages from one partition
	Concurrency                   int    // of the caller; the broker warns if the queue prevents it
	Preset                        string // as in [QueueConfig], but only if this pop creates its queue

	// With either label instead of Queue, the pop claims from all queues that match.
	Namespace, Task string
	ByPriority      bool // prefer the queues with a higher option priority

	// Where is a filter such as "data.total > 100". The first pop of a named group stores it, and the group then
	// receives only the messages that match. The queue must exist.
	Where string

	asWorker bool // the pop is that of Consume, so the broker keeps a job queue from getting a second group by accident
}

// popPath returns the path that a pop requests.
func (c *Client) popPath(p *Pop) (string, error) {
	switch discovers := p.Namespace != "" || p.Task != ""; {
	case min(p.Batch, p.Partitions, p.LeaseSeconds, p.PerPartition, p.Concurrency) < 0 || p.Wait < 0:
		return "", fmt.Errorf("%w: the numbers of a pop must not be negative", ErrBadRequest)
	case discovers && p.Queue+p.Partition != "":
		return "", fmt.Errorf("%w: a pop by namespace or task takes no queue and no partition", ErrBadRequest)
	case discovers:
		return api("pop"), nil
	case p.ByPriority:
		return "", fmt.Errorf("%w: ByPriority needs a namespace or a task", ErrBadRequest)
	case p.Partition != "":
		return api("pop", "queue", p.Queue, "partition", p.Partition), c.checkQueue(p.Queue)
	}
	return api("pop", "queue", p.Queue), c.checkQueue(p.Queue)
}

// Pop claims messages.
func (c *Client) Pop(ctx context.Context, p Pop) ([]Message, error) {
	claimed, err := c.Claim(ctx, p)
	return claimed.Messages, err
}

// Claimed is the response to a pop.
type Claimed struct {
	Messages []Message
	Paused   bool // there are none because pop maintenance is on
	Filtered bool // the broker has applied Where

	MaxRunSeconds int // after this time from the pop, the broker fails what the lease still holds; 0 means never

	sent time.Time // of the pop of a session; the lease has begun no earlier
}

// Claim is Pop that also reports whether pops are paused.
func (c *Client) Claim(ctx context.Context, p Pop) (Claimed, error) {
	path, err := c.popPath(&p)
	if err != nil {
		return Claimed{}, err
	}
	q := queryOf(map[string]string{
		"batch": numberText(p.Batch), "partitions": numberText(p.Partitions), "worker": p.Worker,
		"leaseSeconds": numberText(p.LeaseSeconds), "consumerGroup": p.Group, "subscriptionMode": p.Mode,
		"perPartition": numberText(p.PerPartition), "namespace": p.Namespace, "task": p.Task,
		"where": strings.TrimSpace(p.Where), "concurrency": numberText(p.Concurrency), "preset": p.Preset,
	})
	if p.Wait > 0 {
		q.Set("wait", "true")
		q.Set("timeout", strconv.FormatInt(max(p.Wait.Milliseconds(), 1), 10)) // 0 would mean the default
	}
	if p.AutoAck {
		q.Set("autoAck", "true")
	}
	if p.asWorker {
		q.Set("asWorker", "true")
	}
	if p.ByPriority {
		q.Set("byPriority", "true")
	}
	answer, err := c.call(ctx, http.MethodGet, path, q, nil)
	if err != nil {
		return Claimed{}, err
	}
	out := Claimed{Paused: answer.header.Get("X-Queen-Empty") == "paused"}
	err = answer.decode(http.MethodGet, path, &out)
	return out, err
}
