package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

const followed = "followed"

// runJob pushes a job, pops it and ends it.
func (c *client) runJob(id, status string, more object) {
	c.t.Helper()
	c.push(followed, id)
	body := c.pop(followed, "batch=1", id)[0].ack(status)
	maps.Copy(body, more)
	c.ack(body)
}

// wantJobs checks states such as "a=done b=completed:7", where a result or progress follows the colon.
func (c *client) wantJobs(want string) {
	c.t.Helper()
	var got []string
	for one := range strings.FieldsSeq(want) {
		id, _, _ := strings.Cut(one, "=")
		var job struct {
			State            string
			Result, Progress json.RawMessage
		}
		c.must("GET /api/v1/jobs/"+followed+"/"+id, nil, &job)
		values := string(job.Result) + string(job.Progress)
		got = append(got, strings.TrimSuffix(fmt.Sprintf("%s=%s:%s", id, job.State, values), ":"))
	}
	assert.Equal(c.t, strings.Join(got, " "), want)
}

var withoutDeadLetters = object{"retryLimit": 0, "deadLetterQueue": false, "dlqAfterMaxRetries": false}

func TestJ2_AJobOfAReleaseWithoutOutcomesIsNotTakenForCompleted(t *testing.T) {
	forEachRelease(t, func(t *testing.T, n *node) {
		c, old := n.c, "old=done oldFailure=done"
		if n.format >= outcomeFormat {
			old = "old=completed oldFailure=failed"
		}
		c.configure(followed, withoutDeadLetters)
		c.runJob("old", "completed", nil)
		c.runJob("oldFailure", "failed", nil)
		n.switchTo(current)
		c.runJob("plain", "completed", nil)
		c.runJob("result", "completed", object{"result": 7})
		c.runJob("failure", "failed", nil)
		c.push(followed, "left")
		n.switchTo(current)
		c.wantJobs(old + " plain=completed result=completed:7 failure=failed left=waiting")
	})
}

func TestJ5_ABackupKeepsNotesAndOutcomes(t *testing.T) {
	t.Parallel()
	n := &node{Broker: harness.ForTest(t, settings...), release: release3, t: t}
	n.KeepPort, n.end = true, n.Kill
	n.start(current)
	c := newClient(t, n.Broker)
	c.configure(followed, withoutDeadLetters)
	c.runJob("plain", "completed", nil)
	c.runJob("result", "completed", object{"result": 7})
	c.runJob("failure", "failed", nil)
	c.push(followed, "running", "cancelled")
	lease := c.pop(followed, "batch=1", "running")[0].LeaseID
	c.must("POST /api/v1/jobs/"+followed+"/running/progress", object{"leaseId": lease, "progress": 40}, nil)
	c.must("POST /api/v1/jobs/"+followed+"/cancelled/cancel", nil, nil)
	file := filepath.Join(t.TempDir(), "backup.tar")
	run(t, n.Broker, 0, "", "backup", n.URL, file)
	stop(t, n.Broker)
	checkRefusal(t, n.Broker, release3.program(t), "format")
	verify(t, n.Broker)
	assert.NilError(t, os.RemoveAll(n.Data))
	run(t, n.Broker, 0, "", "restore", file, n.Data)
	verify(t, n.Broker)
	n.start(current)
	c.wantJobs("plain=completed result=completed:7 failure=failed running=running:40 cancelled=cancelled")
	c.pop(followed, "consumerGroup=late", "plain", "result", "failure", "running")
}
