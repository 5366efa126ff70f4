package remote

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/client"
)

func TestRetryAfterHasSecondsOrADate(t *testing.T) {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"7": 7 * time.Second, "007": 7 * time.Second, "0": time.Second, "3601": time.Hour, strings.Repeat("9", 30): time.Hour,
		"Thu, 01 Jan 2026 12:02:00 GMT": 2 * time.Minute, "Thu, 01 Jan 2026 11:00:00 GMT": time.Second,
		"": 0, "-1": 0, "1.5": 0, "soon": 0,
	} {
		got, ok := retryAfter(header, now)
		assert.Check(t, got == want && ok == (want > 0), "%q: got %v and %v", header, got, ok)
	}
}

func FuzzRetryAfter(f *testing.F) {
	f.Add("120")
	f.Add("Thu, 01 Jan 9999 12:02:00 GMT")
	f.Fuzz(func(t *testing.T, header string) {
		delay, ok := retryAfter(header, time.Unix(1e9, 0))
		assert.Equal(t, ok, delay >= time.Second && delay <= time.Hour)
	})
}

func TestTheBackoffDoublesUpToAMinute(t *testing.T) {
	for attempt, seconds := range map[int64]time.Duration{0: 1, 1: 1, 2: 2, 6: 32, 7: 60, 1 << 40: 60} {
		assert.Equal(t, backoff(attempt), seconds*time.Second)
	}
}

func TestASecretFileIsReadAsEditorsSaveIt(t *testing.T) {
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" // this and the signature are from the library's tests
	sign := func(text string) (string, error) {
		path := filepath.Join(t.TempDir(), "secret")
		assert.NilError(t, os.WriteFile(path, []byte(text), 0o600))
		signers, err := readSigners(path)
		if err != nil {
			return "", err
		}
		return signers[0].Sign("msg_p5jXN8AQM9LWM0D4loKWxJek", time.Unix(1614265330, 0), []byte(`{"test": 2432232314}`))
	}
	utf16 := "\xff\xfe" + strings.Join(strings.Split(secret+"\r\n", ""), "\x00") + "\x00"
	for _, text := range []string{secret, secret + "\n", "\ufeff" + secret + "\r\n", utf16, `"` + secret + `"`, secret[6:]} {
		signature, err := sign(text)
		assert.NilError(t, err, "%q", text)
		assert.Equal(t, signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=")
	}
	for _, text := range []string{"", "whsec_", secret + "\n" + secret[6:], "SECRET=" + secret, secret + "!"} {
		_, err := sign(text)
		assert.Assert(t, err != nil && !strings.Contains(err.Error(), secret[6:]), "%q: %v", text, err)
	}
}

func postTo(t *testing.T, address string) func() error {
	e, err := newEndpoint(address, 1)
	assert.NilError(t, err)
	return func() error {
		_, err := e.post(t.Context(), client.Message{Data: []byte("1")})
		return err
	}
}

func TestAFailedHandshakeIsNoConnection(t *testing.T) {
	untrusted := httptest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	assert.ErrorIs(t, postTo(t, untrusted.URL)(), errNoConnection)
}

func TestARequestOnAConnectionThatWasClosedIsRepeated(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	post := postTo(t, server.URL)
	assert.NilError(t, post())
	assert.NilError(t, post())
	assert.Equal(t, requests.Load(), int64(3))
}

func TestAnAttemptPostsAMessageAtMostTwice(t *testing.T) {
	const connections = 8
	var requests atomic.Int64
	var arrived, answered sync.WaitGroup
	arrived.Add(connections)
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) > connections {
			panic(http.ErrAbortHandler)
		}
		arrived.Done()
		arrived.Wait()
	}))
	defer server.Close()
	e, err := newEndpoint(server.URL, connections)
	assert.NilError(t, err)
	e.headers = http.Header{"Idempotency-Key": {"invites net/http to repeat"}}
	try := func() outcome { return e.try(t.Context(), client.Message{Data: []byte("1")}, time.Minute).outcome }
	for range connections {
		answered.Go(func() { assert.Check(t, try() == accepted) })
	}
	answered.Wait()
	assert.Equal(t, try(), unclear)
	assert.Equal(t, requests.Load(), int64(connections+2))
}

func TestABadHeaderIsRefusedWithoutItsValue(t *testing.T) {
	for _, line := range []string{"hidden", "hidden=", ": hidden", "A: hidden\nB: c", "Webhook-ID: hidden"} {
		_, err := parseHeaders([]string{line})
		assert.Check(t, err != nil && !strings.Contains(err.Error(), "hidden"), "%q: %v", line, err)
	}
}

func FuzzParseHeaders(f *testing.F) {
	f.Add("Authorization: Bearer a=\r")
	f.Fuzz(func(t *testing.T, line string) {
		headers, err := parseHeaders([]string{line})
		assert.Equal(t, err == nil, len(headers) == 1)
		for name, values := range headers {
			assert.Assert(t, !strings.ContainsAny(name+values[0], "\r\n\x00"))
		}
	})
}
