package linear

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A test cannot give a process its own wall clock: time namespaces move only the monotonic
// clocks, a program without libc bypasses preloaded libraries, and a test must not set the
// machine's clock. The broker reads the wall clock only once, at startup, so this test puts the
// jump there: it writes the directory with a clock that is an hour off, and starts the real
// program on it.
func TestTheRealProgramStartsAfterAStepOfTheClock(t *testing.T) {
	for _, step := range []struct {
		name    string
		written time.Duration // clock offset while the directory is written
		least   time.Duration // minimum remaining wait at startup
	}{
		{"an hour back", time.Hour, 1900 * time.Millisecond},
		{"an hour on", -time.Hour, 0},
	} {
		t.Run(step.name, func(t *testing.T) {
			s := newStill(t)
			s.now.Store(time.Now().Add(step.written).UnixMicro())
			s.push("leased")
			s.pop("leased") // for two seconds
			s.close()

			began := time.Now()
			n := startNode(t, "QUEEN_DATA_DIR="+s.cfg.Dir)
			addr, _ := n.target.get()
			c := &http.Client{Timeout: patience}
			resp, err := c.Get(fmt.Sprintf("http://%s/api/v1/pop/queue/q?batch=10&wait=true&timeout=20000", addr))
			s.must(err)
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			s.must(err)
			if !strings.Contains(string(body), `"transactionId":"leased"`) {
				t.Fatalf("popped %d %s", resp.StatusCode, body)
			}
			if took := time.Since(began); took < step.least {
				t.Errorf("the message came after %v, under a lease of %v", took, 2*time.Second)
			}

			// A new message is stored after it, with a later timestamp.
			resp, err = c.Post("http://"+addr+"/api/v1/push", "", strings.NewReader(`{"items":[{"queue":"q","transactionId":"x","payload":1}]}`))
			s.must(err)
			resp.Body.Close()
			n.end(syscall.SIGTERM)
			s.open()
			if n := s.rising(); n != 2 {
				t.Errorf("%d messages, want 2", n)
			}
		})
	}
}
