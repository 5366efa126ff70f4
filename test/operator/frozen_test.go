package operator

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/program/exit"
	"queend/test/harness"
)

func TestCL33_TheLongPollsOfAFrozenFollowerGetNoMessages(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	leader, follower := c.find(c.Leader), c.find(c.Follower)
	poll := func(b *harness.Broker) string {
		resp, err := http.Get(b.URL + "/api/v1/pop/queue/jobs?wait=true&timeout=20000")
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
		var page strings.Builder
		c.must(metricsOf(leader, &page))
		return strings.Contains(page.String(), `queen_parked_long_polls{queue="jobs"} 1`)
	})
	c.must(follower.Signal(syscall.SIGSTOP))
	c.await("the leader misses the follower", func() bool { return strings.Contains(leader.Log(), "i/o timeout") })
	c.run(leader, exit.OK, "", "push", "-partition", "a", "jobs", `"first"`)
	assert.Check(t, strings.Contains(poll(leader), `"first"`), "the frozen poll has taken the message")

	c.must(follower.Signal(syscall.SIGCONT))
	c.run(leader, exit.OK, "", "push", "-partition", "b", "jobs", `"second"`)
	assert.Check(t, strings.Contains(<-frozen, `"second"`), "the poll has not gone on")
}
