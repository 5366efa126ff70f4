package client

import (
	"context"
	"testing"
)

func TestAFilterIsStoredListedAndReplaced(t *testing.T) {
	r := newRig(t)
	ctx, c, s := t.Context(), r.direct, Subscription{Queue: "q", Group: "g"}
	r.push("a1 a2 a3")
	o := ConsumeOptions{Queue: "q", Group: "g", Mode: "all", Batch: 1, Where: "transactionId = 'a2'"}
	once, stop := context.WithCancel(ctx)
	defer stop()
	r.ok(c.Consume(once, o, func(_ context.Context, m Message) error {
		r.equal(m.TransactionID, "a2")
		stop()
		return nil
	}))
	groups, err := c.Groups(ctx)
	r.ok(err)
	r.equal(groups[0].Where, o.Where)
	claimed, err := c.Claim(ctx, Pop{Queue: "q", Group: "g", Where: string(groups[0].WhereConditions)})
	r.ok(err)
	r.equal([]any{len(claimed.Messages), claimed.Filtered}, []any{0, true})

	r.ok(c.SetFilter(ctx, s, "transactionId = 'a5'"))
	r.is(c.SetFilter(ctx, Subscription{Queue: "q", Group: "other"}, o.Where), ErrNotFound)
	r.is(c.Consume(ctx, o, func(context.Context, Message) error { return nil }), ErrBadRequest)
	r.push("a4 a5")
	r.pop("g", "a5")
}
