package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"regexp"
	"testing"
	"time"

	"queend/client"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func listen(t *testing.T) *net.TCPListener {
	t.Helper()
	return must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
}

// statuses returns the status of each queue that needs attention, and the number of dead letters.
func statuses(t *testing.T, c *client.Client) (troubled string, deadLetters int) {
	t.Helper()
	var page struct {
		Totals struct{ DeadLetters, NeedAttention int }
		Queues []struct{ Queue, Status string }
	}
	if err := c.Get(t.Context(), "/api/v1/backlog", nil, &page); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(page.Queues[:page.Totals.NeedAttention]), page.Totals.DeadLetters
}

func TestTheFaultsOfThePastCanBeRepaired(t *testing.T) {
	ctx, ln, now := t.Context(), listen(t), &clock{began: time.Now()}
	now.set(now.began.Truncate(time.Minute).Add(-past))
	b, stop, err := startDemoBroker(ln, t.TempDir(), now, slog.New(slog.DiscardHandler), func(err error) {
		t.Error(err)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { must(0, stop()) }()
	c := must(client.New("http://"+ln.Addr().String(), ""))
	s := newShop(c, now.time())
	must(0, s.playPast(ctx, now, b.Maintain))
	if troubled, dead := statuses(t, c); troubled != "[{orders blocked} {inventory no_worker}]" || dead < 30 || dead > 60 {
		t.Fatalf("%s and %d dead letters", troubled, dead)
	}
	// The large seller has most of its images waiting, and every later one of the others is done.
	keys := must(c.FlowKeys(ctx, client.FlowKeyQuery{Subscription: resizing})).Keys
	if len(keys) != 1 || keys[0].Key != largeSeller || keys[0].Ready < 1000 || keys[0].Ready == catalogueSize {
		t.Errorf("the keys of the images are %+v", keys)
	}
	if audit := must(c.Audit(ctx, client.AuditQuery{})); len(audit.Entries) < 3 {
		t.Errorf("%+v", audit)
	}
	if got := must(c.Call(ctx, "GET", "/", url.Values{"Action": {"ListQueues"}}, nil)); !regexp.MustCompile(`/0{12}/orders`).Match(got) {
		t.Errorf("SQS lists %s", got)
	}
	for path, want := range map[string]string{
		"timers/emails": `"timerKey":"newsletter".*"timerKey":"remind-customer-`, "resources/kv/namespaces": `"queen-locks".*"sales"`,
	} {
		if got := must(c.Call(ctx, "GET", "/api/v1/"+path, nil, nil)); !regexp.MustCompile(want).Match(got) {
			t.Errorf("%s: %s", path, got)
		}
	}

	must(c.Skip(ctx, client.Skip{Subscription: client.Subscription{Queue: "orders", Group: "fulfilment"}, Partition: "customer-1042"}))
	for _, q := range queues {
		must(c.Replay(ctx, client.Filter{Queue: q.name}, 0, false))
		must(c.Push(ctx, []client.Item{{Queue: q.name, Payload: []byte(`"no order"`)}}))
	}
	for range 5 { // more often than a message is retried
		must(0, s.work(ctx, time.Minute))
	}
	if troubled, dead := statuses(t, c); troubled != "[{inventory no_worker}]" || dead != 0 {
		t.Errorf("after the repairs: %s and %d dead letters", troubled, dead)
	}
}

func TestAnInterruptedDemoLeavesNothingAndTouchesNoRealData(t *testing.T) {
	temporary, data := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temporary)
	t.Setenv("QUEEN_DATA_DIR", data)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := serveDemo(ctx, listen(t), slog.New(slog.DiscardHandler), func(string) { t.Error("it became ready") }); err != nil {
		t.Error(err)
	}
	if left := append(must(os.ReadDir(temporary)), must(os.ReadDir(data))...); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
