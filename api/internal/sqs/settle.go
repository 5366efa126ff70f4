package sqs

import (
	"strconv"

	"queend/api/internal/httpx"
	"queend/internal/queue/consume"
)

const maxVisibilitySeconds = 43_200

var visibilityLimit = limit{"VisibilityTimeout", 0, maxVisibilitySeconds, "Must be between 0 and 43200, if provided."}

var _ = add("DeleteMessage", httpx.ReadWrite, func(c *call) error { return c.settleOne(true) }, frequent)
var _ = add("DeleteMessageBatch", httpx.ReadWrite, func(c *call) error { return c.settleBatch(true) }, frequent)
var _ = add("ChangeMessageVisibility", httpx.ReadWrite, func(c *call) error { return c.settleOne(false) }, frequent)
var _ = add("ChangeMessageVisibilityBatch", httpx.ReadWrite, func(c *call) error { return c.settleBatch(false) }, frequent)

// settleOne deletes a message, or changes its visibility.
func (c *call) settleOne(deletes bool) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	if !deletes && c.in.visibilitySeconds == nil {
		return missing("VisibilityTimeout")
	}
	entries := []entry{c.in.entry}
	if err := c.settle(q, entries, deletes); err != nil {
		return err
	}
	return entries[0].failure
}

func (c *call) settleBatch(deletes bool) error {
	q, err := c.queue()
	if err != nil {
		return err
	}
	entries, err := c.batch()
	if err == nil {
		err = c.settle(q, entries, deletes)
	}
	if err == nil {
		c.writeBatch(entries, nil)
	}
	return err
}

// settle applies the valid entries in one record, and sets the failure of each entry.
func (c *call) settle(q queue, entries []entry, deletes bool) error {
	req := consume.SettleRequest{
		Tenant: c.Tenant, Queue: q.Name, Late: !q.isFIFO(), MaxSeconds: maxVisibilitySeconds,
		Changes: make([]consume.ReceiptChange, 0, len(entries)),
	}
	handles := handlesOf(q.Name)
	for i := range entries {
		e := &entries[i]
		var change consume.ReceiptChange
		if change, e.failure = e.receiptChange(handles, deletes); e.failure == nil {
			req.Changes = append(req.Changes, change)
		}
	}
	if len(req.Changes) == 0 {
		return c.confirm()
	}
	settle := c.Broker.Consumer.Settle
	if c.Batch != nil {
		settle = c.Batch.Settle
	}
	statuses, err := settle(c.ctx, &req)
	if err != nil {
		return err
	}
	for i := range entries {
		if e := &entries[i]; e.failure == nil {
			e.failure, statuses = e.settleFailure(statuses[0], deletes, q.isFIFO()), statuses[1:]
		}
	}
	return nil
}

func (e *entry) receiptChange(handles handleCodec, deletes bool) (change consume.ReceiptChange, err error) {
	receipt, ok := handles.parse(e.handle)
	switch {
	case len(e.handle) == 0:
		return change, missing("ReceiptHandle")
	case !ok && !deletes:
		return change, invalidHandle.with("The input receipt handle is invalid.")
	case !ok:
		return change, invalidHandle.with(`The input receipt handle "%s" is not a valid receipt handle.`, e.handle)
	}
	change = consume.ReceiptChange{Receipt: receipt, Complete: deletes}
	if !deletes { // in a batch, the SDK for Go leaves out a timeout of 0
		change.Seconds, err = visibilityLimit.read(e.visibilitySeconds, 0)
	}
	return change, err
}

// settleFailure returns the error for what the broker has made of an entry, or nil (SQ41).
func (e *entry) settleFailure(status consume.ReceiptStatus, deletes, fifo bool) error {
	switch {
	case status == consume.ReceiptStale && fifo:
		return invalidValue("ReceiptHandle", e.handle, "The receipt handle has expired.")
	case status == consume.ReceiptApplied, deletes:
		return nil
	case status == consume.ReceiptDone:
		return invalidValue("ReceiptHandle", e.handle, "Message does not exist or is not available for visibility timeout change.")
	case status == consume.ReceiptTooLong:
		return invalidValue("VisibilityTimeout", e.visibilitySeconds,
			"Total VisibilityTimeout for the message is beyond the limit ["+strconv.Itoa(maxVisibilitySeconds)+" seconds]")
	}
	return notInFlight.with("The message is not in flight under this receipt handle.")
}
