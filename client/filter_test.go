package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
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

func TestABrokerThatIgnoresFiltersIsAnError(t *testing.T) {
	for _, body := range []string{"", `{"messages":[{"transactionId":"unfiltered"}]}`} {
		old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/internal/import":
				t.Error("the import was sent")
			case r.URL.Path == "/api/v1/messages":
				w.WriteHeader(http.StatusBadRequest)
			case r.URL.Path == "/api/v1/whoami":
				_, _ = io.WriteString(w, "{}") //nolint:errcheck // the client would fail
			case body == "":
				w.WriteHeader(http.StatusNoContent)
			default:
				_, _ = io.WriteString(w, body) //nolint:errcheck // likewise
			}
		}))
		defer old.Close()
		c, err := Open(Config{URLs: []string{old.URL}})
		if err != nil {
			t.Fatal(err)
		}
		err = c.Consume(t.Context(), ConsumeOptions{Queue: "q", Group: "g", Where: "data = 1"}, func(context.Context, Message) error {
			t.Error("a message was handled")
			return nil
		})
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("consuming: %v", err)
		}
		_, err = c.Import(t.Context(), Import{Queue: "q", Groups: []ImportedGroup{{Name: "g", Where: "data = 1"}}})
		if !errors.Is(err, ErrBadRequest) {
			t.Errorf("importing: %v", err)
		}
	}
}
