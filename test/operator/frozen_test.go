package operator

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
	"queend/test/harness"
)

func TestCL33_TheLongPollsOfAFrozenFollowerGetNoMessages(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	leader, follower := c.find(c.Leader), c.find(c.Follower)
	poll := func(b *harness.Broker) string {
		resp, err := http.Get(b.URL + "/api/v1/pop/queue/jobs?wait=true&timeout=40000")
		if !assert.Check(t, err) {
			return ""
		}
		body, err := io.ReadAll(resp.Body)
		assert.Check(t, errors.Join(err, resp.Body.Close()))
		return string(body)
	}
	frozen := make(chan string, 1)
	go func() { frozen <- poll(follower) }()
	c.await("the poll has parked", func() bool {
		page, err := leader.Get(http.DefaultClient, "/metrics/prometheus")
		c.must(err)
		return strings.Contains(string(page.Body), `queen_parked_long_polls{queue="jobs"} 1`)
	})
	c.must(follower.Signal(syscall.SIGSTOP))
	time.Sleep(3 * time.Second) // the rule is about the time without a report
	c.run(leader, exit.OK, "", "push", "-partition", "a", "jobs", `"first"`)
	assert.Check(t, strings.Contains(poll(leader), `"first"`), "the frozen poll has taken the message")

	c.must(follower.Signal(syscall.SIGCONT))
	c.run(leader, exit.OK, "", "push", "-partition", "b", "jobs", `"second"`)
	assert.Check(t, strings.Contains(<-frozen, `"second"`), "the poll has not gone on")
}
