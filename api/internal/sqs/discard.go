package sqs

import (
	"queend/api/internal/httpx"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/internal/timer"
)

var _ = add("PurgeQueue", httpx.AdminOnly, purgeQueue)

// purgeQueue follows SQ18. The deduplication ids go last, so that none outlives its message.
func purgeQueue(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	details := map[string]any{}
	c.change = &httpx.Change{Action: "queue.purge", Queue: q.Name, Details: details}
	thaw := c.Broker.Engine.Freeze(state.QueueKey{Tenant: c.Tenant, Name: q.Name})
	defer thaw()
	cancelled, err := c.cancelTimers(q, details)
	if err != nil {
		return err
	}
	purged, err := c.Broker.Admin.Purge(c.ctx, admin.PurgeRequest{Tenant: c.Tenant, Queue: q.Name})
	if err != nil {
		return err
	}
	details["messages"], details["partitions"] = purged.Messages, purged.Partitions
	if purged.Messages == 0 && cancelled == 0 {
		c.change = nil
	}
	return c.Broker.Producer.ForgetKeys(c.ctx, c.Tenant, q.Name)
}

var _ = add("DeleteQueue", httpx.AdminOnly, deleteQueue)

// deleteQueue also cancels the timers, because a delayed message would create the queue again.
func deleteQueue(c *call) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	details := map[string]any{}
	c.change = &httpx.Change{Action: "queue.delete", Queue: q.Name, Details: details}
	thaw := c.Broker.Engine.Freeze(state.QueueKey{Tenant: c.Tenant, Name: q.Name})
	defer thaw()
	if _, err := c.cancelTimers(q, details); err != nil {
		return err
	}
	_, err = c.Broker.Admin.DeleteQueue(c.ctx, c.Tenant, q.Name)
	return err
}

// cancelTimers removes the delayed messages of a queue, and adds their number to the details for the audit trail.
func (c *call) cancelTimers(q queue, details map[string]any) (int, error) {
	res, err := c.Broker.Timers.CancelMany(c.ctx, timer.Selection{Tenant: c.Tenant, Queue: q.Name})
	if res.Cancelled > 0 {
		details["timersCancelled"] = res.Cancelled
	}
	return res.Cancelled, err
}
