package client

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestEphemeralQueuesFromDeclarationToDeletion(t *testing.T) {
	r := newRig(t)
	c, ctx := r.proxied, t.Context()
	const q = "a/b ü"
	r.ok(c.ConfigureEphemeral(ctx, q, EphemeralOptions{MaxLength: 2, Policy: "dropOldest"}))
	r.ok(c.PushEphemeral(ctx, q, "p", []byte("1"), []byte("2"), []byte("3")))
	r.is(c.PushEphemeral(ctx, "\xff", "", []byte("1")), ErrBadRequest)
	messages, err := c.PopEphemeral(ctx, EphemeralPop{Queue: q, Partition: "p", Group: "g", Batch: 9, Wait: time.Second})
	r.ok(err)
	r.equal(len(messages), 2)
	outcomes, err := c.AckEphemeral(ctx, q, "g", EphemeralAck{ID: messages[0].ID}, EphemeralAck{messages[1].ID, "failed"})
	r.ok(err)
	r.equal(outcomes, []EphemeralOutcome{
		{ID: messages[0].ID, Outcome: "acked"}, {ID: messages[1].ID, Outcome: "redelivered"},
	})
	depth, err := c.EphemeralDepth(ctx, q, "g")
	r.ok(err)
	r.equal(depth.Groups[0].Pending, int64(1))

	r.loseNext("ephemeral/pop")
	_, err = c.PopEphemeral(ctx, EphemeralPop{Queue: "z", AutoAck: true})
	r.is(err, ErrOutcomeUnknown)
	page, next, err := c.EphemeralQueues(ctx, "", 1)
	r.ok(err)
	r.equal([]any{next, page[0].Drops.Bounds, page[0].Options.MaxLength}, []any{q, int64(1), 2})

	r.ok(c.SetEphemeralEnabled(ctx, false))
	enabled, err := c.EphemeralEnabled(ctx)
	r.ok(err)
	err = c.PushEphemeral(ctx, q, "", []byte("4"))
	r.equal([]bool{enabled, errors.Is(err, ErrUnavailable), errors.Is(err, ErrOutcomeUnknown)}, []bool{false, true, false})
	dropped, err := c.ResetEphemeral(ctx, q)
	r.ok(err)
	deleted, err := c.DeleteEphemeral(ctx, q)
	r.ok(err)
	r.equal([]any{dropped, deleted}, []any{int64(1), true})
	_, err = c.EphemeralDepth(ctx, q, "")
	r.is(err, ErrNotFound)
}

func TestARequestGetsItsReplyOrTheReasonWhyNot(t *testing.T) {
	r := newRig(t)
	c := r.direct
	soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := c.Request(soon, "unserved", []byte("1"))
	r.is(err, context.DeadlineExceeded)

	// None of these may stop the replier, or make it push to another queue.
	r.ok(c.PushEphemeral(t.Context(), "echo", "", []byte("7"), []byte(`{"replyTo":"other"}`), []byte(`{"replyTo":"echo.reply.\u0001"}`)))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- c.Respond(ctx, "echo", func(_ context.Context, request json.RawMessage) (json.RawMessage, error) {
			switch string(request) {
			case `"fail"`:
				return nil, errors.New("out of stock")
			case `"garble"`:
				return []byte("{"), nil
			case `"stop"`:
				stop()
			}
			return request, nil
		})
	}()
	for request, want := range map[string]string{`"fail"`: "out of stock", `"garble"`: "not JSON"} {
		_, err = c.Request(t.Context(), "echo", []byte(request))
		r.is(err, ErrReplierFailed)
		r.equal(strings.HasSuffix(err.Error(), want), true)
	}
	for _, request := range []string{`{"n":12345678901234567890123}`, "null", `"stop"`} {
		reply, err := c.Request(t.Context(), "echo", []byte(request))
		r.ok(err)
		r.equal(string(reply), request)
	}
	r.ok(<-ended)
	_, err = c.EphemeralDepth(t.Context(), "other", "")
	r.is(err, ErrNotFound)
	r.is(c.Respond(t.Context(), "", nil), ErrBadRequest)
}

func TestARequestWhoseInboxCouldNotExistIsNotSent(t *testing.T) {
	r := newRig(t)
	queue := strings.Repeat("q", 480)
	_, err := r.direct.Request(t.Context(), queue, []byte("1"))
	r.is(err, ErrBadRequest)
	_, err = r.direct.EphemeralDepth(t.Context(), queue, "")
	r.is(err, ErrNotFound)
}
