package conformance

import (
	"errors"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// bootLimit bounds the waits for a broker that is starting or finishing its requests.
const bootLimit = 30 * time.Second

// ownBrokers bounds how many brokers besides the shared one run at once.
var ownBrokers = make(chan struct{}, 6)

// newBroker returns a single node for one test that is not started yet.
func newBroker(t *testing.T, env ...string) *broker {
	t.Helper()
	if externalURL != "" {
		t.Fatal("this test starts a broker of its own, which QUEEND_URL does not allow")
	}
	b := &broker{Broker: harness.ForTest(t, env...)}
	assert.NilError(t, b.offloadIfEager(t.TempDir()))
	return b
}

// startBroker starts a broker for one test and waits until it is healthy.
func startBroker(t *testing.T, env ...string) *broker {
	t.Helper()
	ownBrokers <- struct{}{}
	t.Cleanup(func() { <-ownBrokers })
	var b *broker
	if clustered {
		b = memberOf(harness.ClusterForTest(t, env...))
		assert.NilError(t, b.offloadIfEager(t.TempDir()))
	} else {
		b = newBroker(t, env...)
	}
	t.Cleanup(func() {
		if !t.Failed() && b.Running() {
			if err := bodiesReleased(b.Broker); err != nil {
				t.Error(err)
			}
		}
	})
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	return b
}

// bodiesReleased waits until no request body is charged to the broker's memory budget. If that
// does not happen soon after the last response, the budget leaks.
func bodiesReleased(b *harness.Broker) error {
	for end := time.Now().Add(bootLimit); ; time.Sleep(25 * time.Millisecond) {
		page, err := metricsOf(b)
		if err != nil {
			return err
		}
		if strings.Contains(page, "\nqueend_request_body_bytes 0\n") {
			return nil
		}
		if time.Now().After(end) {
			return errors.New("queend_request_body_bytes has not returned to 0")
		}
	}
}

func metricsOf(b *harness.Broker) (string, error) {
	resp, err := b.Get(httpClient, "/metrics/prometheus")
	return string(resp.Body), err
}

// Restart restarts the broker on the same directory. vars, if given, replace the environment.
func (b *broker) Restart(t *testing.T, vars ...string) *env {
	t.Helper()
	if len(vars) > 0 {
		b.Env = vars
	}
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	return newEnv(t, b.URL)
}

// refusesToStart runs the broker with env, expects it to exit with a failure, and returns
// its log.
func refusesToStart(t *testing.T, env ...string) string {
	t.Helper()
	b := newBroker(t, env...)
	if err := b.Spawn(); err != nil {
		t.Fatal(err)
	}
	if !b.Wait(15 * time.Second) {
		t.Fatalf("with %v the broker started", env)
	}
	if b.State().ExitCode() == 0 {
		t.Fatalf("with %v the broker ended with code 0", env)
	}
	return b.Log()
}
