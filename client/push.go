package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Item is a message to push.
type Item struct {
	Queue         string            `json:"queue"`
	Partition     string            `json:"partition,omitempty"`
	TransactionID string            `json:"transactionId,omitempty"`
	Payload       json.RawMessage   `json:"payload"`
	Headers       map[string]string `json:"headers,omitempty"`

	// Either of these makes the message wait as a timer, and join its partition when it is due.
	DelayMs   int64     `json:"delayMs,omitempty"`
	DeliverAt time.Time `json:"deliverAt,omitzero"`

	Priority   int `json:"priority,omitempty"`   // 0 to 9, the most urgent; it needs the queue option priorities
	TTLSeconds int `json:"ttlSeconds,omitempty"` // for how long it may be delivered once it is in its partition

	// Replace makes it the newest version of the job with its TransactionID, in a job queue. It takes the place of
	// one that has not started, runs after one that has, and is never a duplicate.
	Replace bool `json:"replace,omitempty"`

	// [Task.Item] sets these.
	Name   string `json:"-"`                // of the job
	Preset string `json:"preset,omitempty"` // as in [QueueConfig], but only if this item creates its queue
	err    error  // why the payload could not be encoded
}

// nameHeader carries the name of a job.
const nameHeader = "queen:job"

// checkQueue refuses the empty name in a call that creates its queue. The broker accepts
// that name, so a forgotten field would send messages where no consumer looks for them.
func (c *Client) checkQueue(name string) error {
	if name == "" && !c.verbatim {
		return fmt.Errorf("%w: the queue name is empty", ErrBadRequest)
	}
	return nil
}

// prepareItems checks items, and returns a copy with the headers to send. The caller may push the same slice again.
func (c *Client) prepareItems(items []Item) ([]Item, error) {
	items = slices.Clone(items)
	for i := range items {
		item := &items[i]
		var err error
		item.Headers, err = c.headersOf(item.Name, item.Headers)
		err = cmp.Or(item.err, err, c.checkQueue(item.Queue), checkUTF8(item.Queue, item.Partition, item.TransactionID))
		if err == nil && item.Replace && item.TransactionID == "" { // a random one would replace nothing
			err = fmt.Errorf("%w: Replace needs a TransactionID", ErrBadRequest)
		}
		if err != nil {
			return nil, fmt.Errorf("item %d: %w", i, err)
		}
	}
	return items, nil
}

// headersOf adds the name of a job to its headers. Unless the client is verbatim, it drops a name that is among
// them, because headers that were copied from another job would make this one run that job's handler.
func (c *Client) headersOf(name string, given map[string]string) (map[string]string, error) {
	if name == "" && len(given) == 0 {
		return nil, nil
	}
	headers := map[string]string{}
	maps.Copy(headers, given)
	if name != "" {
		headers[nameHeader] = name
	} else if !c.verbatim {
		delete(headers, nameHeader)
	}
	for key, value := range headers {
		if err := checkUTF8(key, value); err != nil {
			return nil, err
		}
	}
	return headers, nil
}

type pushBody struct {
	Items []Item `json:"items"`
}

// Push stores messages and returns one result for each. An item can have the status
// "failed" although the error is nil.
//
// Unless the client is verbatim, it gives every item without a TransactionID a random one
// before the first attempt, so the broker recognizes a retry within the queue's deduplication
// window. The status "duplicate" then means that an earlier attempt stored the message.
func (c *Client) Push(ctx context.Context, items []Item) ([]Pushed, error) {
	items, err := c.prepareItems(items)
	if err != nil {
		return nil, err
	}
	if !c.verbatim {
		if len(items) == 0 {
			return nil, fmt.Errorf("%w: a push needs at least one item", ErrBadRequest)
		}
		for i := range items {
			if items[i].TransactionID == "" {
				items[i].TransactionID = rand.Text()
			}
		}
	}
	pushed, err := post[[]Pushed](ctx, c, true, api("push"), &pushBody{items})
	if err == nil && len(pushed) != len(items) {
		return nil, fmt.Errorf("the broker returned %d results for %d items", len(pushed), len(items))
	}
	return pushed, err
}
