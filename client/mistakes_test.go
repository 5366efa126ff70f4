package client

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// startWithTLS starts a broker with a certificate that clients do not trust by default, and
// returns its address.
func startWithTLS(t *testing.T) string {
	donor := httptest.NewTLSServer(nil)
	defer donor.Close()
	key, err := x509.MarshalPKCS8PrivateKey(donor.TLS.Certificates[0].PrivateKey)
	assert.NilError(t, err)
	pair := filepath.Join(t.TempDir(), "pair.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: donor.Certificate().Raw})
	assert.NilError(t, os.WriteFile(pair, append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))

	b := harness.ForTest(t, "QUEEN_TLS_CERT="+pair, "QUEEN_TLS_KEY="+pair)
	assert.NilError(t, b.Spawn())
	address := strings.TrimPrefix(b.URL, "http://")
	trusting, err := Open(Config{URLs: []string{"https://" + address}, HTTPClient: donor.Client(), Attempts: 30})
	assert.NilError(t, err)
	_, err = trusting.Queues(t.Context())
	assert.NilError(t, err)
	return address
}

func TestAURLThatDoesNotFitTheBrokersTLSFailsAtOnce(t *testing.T) {
	r := newRig(t)
	plain, secure := strings.TrimPrefix(r.broker.URL, "http://"), startWithTLS(t)
	large := Item{Queue: "q", Payload: []byte(strconv.Quote(strings.Repeat("x", 4<<20)))}
	for url, want := range map[string]string{
		"https://" + plain: "use http://", "http://" + secure: "use https://", "https://" + secure: "certificate",
	} {
		c := r.open(url)
		c.after = func(time.Duration) <-chan time.Time {
			t.Errorf("%s: a call is retried", url)
			return time.After(0)
		}
		_, popErr := c.Pop(t.Context(), Pop{Queue: "q"})
		_, pushErr := c.Push(t.Context(), []Item{large})
		for _, err := range []error{popErr, pushErr} {
			assert.ErrorContains(t, err, want, url)
			assert.Assert(t, !errors.Is(err, ErrOutcomeUnknown), "%s: %v", url, err)
		}
		assert.ErrorContains(t, c.Consume(t.Context(), ConsumeOptions{Queue: "q"}, completeAll), want, url)

		_, err := r.open(url, r.broker.URL).Pop(t.Context(), Pop{Queue: "q"})
		assert.NilError(t, err, "the URL after %s is not tried", url)
	}
}

func TestHealthSaysThatThePortNeedsTLS(t *testing.T) {
	c, err := New("http://"+startWithTLS(t), "")
	assert.NilError(t, err)
	_, err = c.Health(t.Context())
	assert.ErrorContains(t, err, "use https://")
}

func completeAll(context.Context, Message) error { return nil }

func TestOpenRefusesUnusableSettings(t *testing.T) {
	for _, url := range []string{
		"", "localhost:6632", "ftp://localhost", "http://", "http://localhost:0", "http://localhost:65536", "http://localhost:port",
		"http://localhost?token=sesame", "http://localhost/?", "http://localhost#", "http://localhost/#sesame", " http://localhost",
		"http://localhost/\n",
	} {
		_, err := Open(Config{URLs: []string{"http://localhost", url}})
		assert.ErrorContains(t, err, "URL", "%q", url)
		assert.Assert(t, !strings.Contains(err.Error(), "sesame"), err)
	}
	for _, url := range []string{"http://localhost", "HTTPS://localhost:65535/", "http://[::1]:6632/behind/a/proxy"} {
		_, err := Open(Config{URLs: []string{url}})
		assert.NilError(t, err)
	}
	_, err := Open(Config{URLs: []string{"http://localhost"}, Token: "sesame\n"})
	assert.Error(t, err, "the token contains a line break or a control character")
}

func TestAHugeLeaseDoesNotOverflow(t *testing.T) {
	r := newRig(t)
	r.equal(wholeSeconds(math.MinInt64), 1)
	r.push("a1")
	w := r.consume(r.direct, ConsumeOptions{Lease: math.MaxInt64})
	w.finish(w.next("a1"))
}

func TestAnImpossibleRequestIsRefusedBeforeItIsSent(t *testing.T) {
	r := newRig(t)
	ctx, c, items := t.Context(), r.proxied, []Item{item("a1"), {Payload: []byte("1")}}
	refused := func(_ any, err error) string {
		t.Helper()
		r.is(err, ErrBadRequest)
		return err.Error()
	}
	r.equal(refused(c.Push(ctx, nil)), "bad request: a push needs at least one item")
	r.equal(refused(c.Push(ctx, items)), "item 1: bad request: the queue name is empty")
	r.equal(refused(c.Transact(ctx, nil, items)), "item 1: bad request: the queue name is empty")
	r.equal(refused(c.Pop(ctx, Pop{})), "bad request: the queue name is empty")
	r.equal(refused(c.Configure(ctx, QueueConfig{})), "bad request: the queue name is empty")
	refused(c.Pop(ctx, Pop{Queue: "q", LeaseSeconds: -1}))
	refused(c.Extend(ctx, "lease", -1))
	refused(c.Push(ctx, []Item{{Queue: "q", Headers: map[string]string{"key": "\xff"}}}))
	notJSON := Task[float64]{Queue: "q"}.Item(math.NaN())
	refused(c.Enqueue(ctx, notJSON))
	refused(c.ApplyTimers(ctx, notJSON.Timer("key")))
	r.equal(r.requests("/"), 0)
}

func TestAVerbatimClientAddsNothingAndRepeatsNothing(t *testing.T) {
	r := newRig(t)
	c, err := Open(Config{URLs: r.proxied.urls.all, Verbatim: true})
	r.ok(err)
	unnamed := []Item{{Payload: []byte("1")}}
	pushed, err := c.Push(t.Context(), unnamed)
	r.ok(err)
	r.equal(pushed[0].TransactionID, pushed[0].MessageID)

	r.loseNext("push")
	_, err = c.Push(t.Context(), unnamed)
	r.is(err, io.EOF)
	r.equal(r.requests("push"), 2)
}

func TestHealthReturnsTheReportOfAnUnhealthyBroker(t *testing.T) {
	c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"status":"unhealthy"}`, http.StatusServiceUnavailable)
	})
	health, err := c.Health(t.Context())
	assert.NilError(t, err)
	assert.DeepEqual(t, health, Health{Report: map[string]any{"status": "unhealthy"}})
}
