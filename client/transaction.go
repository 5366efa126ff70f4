package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"queend/api/wire"
)

// Transacted is the result of one ack or one pushed item of a transaction.
type Transacted struct {
	Type          string // "ack" or "push"
	TransactionID string
	MessageID     string
	Duplicate     bool // it was dropped, because an earlier item or, in [Complete], a stored message has this id
	DeadLetter    bool `json:"dlq"`

	// Partition is set for an item whose partition the broker has chosen, as for a job of a parallel queue.
	Partition string
}

// Transact applies acks and pushes atomically, and returns the results of the acks
// followed by those of the items. A rollback is an [Error] whose Code is the broker's
// reason, such as those that [ErrDuplicate] and [ErrAckRejected] match.
//
// A transaction that may have committed is never retried, because the broker would roll
// the repetition back and the caller would take the transaction for failed.
func (c *Client) Transact(ctx context.Context, acks []Ack, items []Item) ([]Transacted, error) {
	done, err := c.Commit(ctx, Transaction{Acks: acks, Items: items})
	return done.Messages, err
}

// Transaction holds acks and pushes, and the riders that commit together with them.
type Transaction struct {
	Acks      []Ack
	Items     []Item
	KV        []KVOp
	Timers    []TimerOp
	Positions []GroupPosition
}

// GroupPosition sets the cursor of a group in a partition.
type GroupPosition struct {
	Queue     string `json:"queue"`
	Partition string `json:"partition,omitempty"`
	Group     string `json:"consumerGroup"`
	Offset    *int64 `json:"offset"` // the next one that the group receives; nil forgets the cursor
	Metadata  string `json:"metadata,omitempty"`
}

// Positions lists the stored cursors of a group, with the metadata that transactions gave them.
func (c *Client) Positions(ctx context.Context, group string) ([]GroupPosition, error) {
	var out struct{ Entries []GroupPosition }
	err := c.exchange(ctx, true, http.MethodPost, api("consumer-groups", "positions"), map[string]string{"consumerGroup": group}, &out)
	for i := range out.Entries {
		out.Entries[i].Group = group
	}
	return out.Entries, err
}

// Committed holds the results of a [Transaction].
type Committed struct {
	Messages []Transacted // of the acks, followed by those of the items
	KV       []KVResult
	Timers   []TimerResult
}

// Commit is [Client.Transact] with riders, and is never repeated either. If a Required
// operation in t.KV is not applied, the error is a [PreconditionError].
func (c *Client) Commit(ctx context.Context, t Transaction) (Committed, error) {
	return c.commit(ctx, t, "")
}

// commit sends t. With onDuplicate "drop", the broker leaves duplicate pushes out instead of rolling back.
func (c *Client) commit(ctx context.Context, t Transaction, onDuplicate string) (Committed, error) {
	items, itemsErr := c.prepareItems(t.Items)
	timers, err := c.timerRequests(t.Timers)
	if err = cmp.Or(itemsErr, checkKV(t.KV), checkPositions(t.Positions), err); err != nil {
		return Committed{}, err
	}
	kv, sent := pinGuards(t.KV)
	defer sent()
	t.Items = items
	body := struct {
		Operations  []any                 `json:"operations"`
		KV          []KVOp                `json:"kv,omitempty"`
		Timers      []wire.TimerOperation `json:"timers,omitempty"`
		Positions   []GroupPosition       `json:"positions,omitempty"`
		OnDuplicate string                `json:"onDuplicate,omitempty"`
	}{t.operations(), kv, timers, t.Positions, onDuplicate}
	var out struct {
		Success bool
		Failure string `json:"reason"`
		Text    string `json:"error"`
		Results []json.RawMessage
		PreconditionError
	}
	switch err := c.Post(ctx, api("transaction"), body, &out); {
	case err != nil:
		return Committed{}, err
	case out.Failure == codePrecondition:
		out.Index -= len(t.Acks) + len(t.Items) // the broker counts those first
		return Committed{}, &out.PreconditionError
	case !out.Success:
		return Committed{}, &Error{Status: http.StatusOK, Code: out.Failure, Text: out.Text}
	}
	return t.results(out.Results)
}

func checkPositions(positions []GroupPosition) error {
	for _, p := range positions {
		if err := checkUTF8(p.Queue, p.Partition, p.Group, p.Metadata); err != nil {
			return err
		}
	}
	return nil
}

func (t *Transaction) operations() []any {
	type ackOperation struct {
		Type string `json:"type"`
		Ack
	}
	operations := make([]any, 0, len(t.Acks)+1)
	for _, ack := range t.Acks {
		operations = append(operations, ackOperation{"ack", ack})
	}
	if len(t.Items) > 0 {
		operations = append(operations, map[string]any{"type": "push", "items": t.Items})
	}
	return operations
}

// results decodes the broker's one list, which has the order of the fields of t (X4).
func (t *Transaction) results(all []json.RawMessage) (done Committed, err error) {
	all, done.Messages, err = decodeFirst[Transacted](all, len(t.Acks)+len(t.Items))
	if err == nil {
		all, done.KV, err = decodeFirst[KVResult](all, len(t.KV))
	}
	if err == nil {
		_, done.Timers, err = decodeFirst[TimerResult](all, len(t.Timers))
	}
	if err != nil {
		return Committed{}, fmt.Errorf("the transaction has committed, but its results cannot be read: %w", err)
	}
	return done, nil
}

func decodeFirst[T any](all []json.RawMessage, n int) (rest []json.RawMessage, first []T, err error) {
	if len(all) < n {
		return nil, nil, fmt.Errorf("%d are missing", n-len(all))
	}
	first = make([]T, n)
	for i := range first {
		if err := json.Unmarshal(all[i], &first[i]); err != nil {
			return nil, nil, err
		}
	}
	return all[n:], first, nil
}
