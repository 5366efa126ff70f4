package upgrade

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

// jobSample is a queue with a job in every state, which uses only what 0.4.0 has.
type jobSample struct {
	c       *client
	queue   string
	ordered bool // each job has a partition with its id as the name
	running message
	seen    map[string]object // the last look-up of each job
}

// sampleStates has the state, and the result or progress, of each job of a new sample.
const sampleStates = "skipped=skipped plain=completed result=completed:7 dead=failed retried=completed:8 " +
	"expired=expired running=running:40 retrying=retrying:20 cancelled=cancelled never=cancelled " +
	"notForUs=cancelled later=scheduled waiting=waiting"

func storeJobSamples(c *client, name string) (all []*jobSample) {
	for _, delivery := range []string{"parallel", "ordered"} {
		s := &jobSample{c: c, queue: name + "-" + delivery, ordered: delivery == "ordered"}
		c.configure(s.queue, object{"delivery": delivery})
		s.store()
		all = append(all, s)
	}
	return all
}

func (s *jobSample) store() {
	c := s.c
	s.push("skipped", nil)
	c.ack(s.pop("skipped").ack("retry"))
	c.must("POST /api/v1/consumer-groups/g/queues/"+s.queue+"/seek", object{"toEnd": true}, nil)
	s.push("expired", object{"ttlSeconds": 1})
	await(c.t, "the job expires", func() bool { return s.lookUp("expired")["state"] == "expired" })
	for _, id := range []string{"plain", "result", "dead", "retried", "running", "retrying"} {
		s.push(id, nil)
		m := s.pop(id)
		switch id {
		case "plain":
			c.complete(m)
		case "result":
			s.complete(m, 7)
		case "dead":
			c.ack(m.ack("dlq"))
		case "retried":
			c.ack(m.ack("dlq"))
			s.retry(id, 8)
		case "running":
			s.change(id, "progress", object{"leaseId": m.LeaseID, "progress": 40})
			s.running = m
		case "retrying":
			s.change(id, "progress", object{"leaseId": m.LeaseID, "progress": 20})
			nack := m.ack("failed")
			nack["error"], nack["delayMs"] = "not yet", 3_600_000
			c.ack(nack)
		}
	}
	s.push("cancelled", nil)
	s.change("cancelled", "cancel", object{})
	for _, id := range []string{"never", "notForUs", "later"} {
		s.push(id, object{"delayMs": 3_600_000})
	}
	s.change("never", "cancel", object{})
	s.change("notForUs", "cancel", object{"group": "g"})
	s.push("waiting", nil)
	s.want(sampleStates)
}

func (s *jobSample) push(id string, more object) string {
	s.c.t.Helper()
	one := item(s.queue, id)
	maps.Copy(one, more)
	if s.ordered {
		one["partition"] = id
	}
	var results []pushResult
	s.c.must("POST /api/v1/push", object{"items": []object{one}}, &results)
	return results[0].Status
}

// pop returns the next message, which must be the job with an id or its replay.
func (s *jobSample) pop(id string) message {
	s.c.t.Helper()
	var got batch
	s.c.must("GET /api/v1/pop/queue/"+s.queue+"?leaseSeconds=3600&batch=1&consumerGroup=g&wait=true", nil, &got)
	assert.Assert(s.c.t, len(got.Messages) == 1 && got.Messages[0].Data == id, "%s: want %s, got %+v", s.queue, id, got)
	return got.Messages[0]
}

func (s *jobSample) complete(m message, result int) {
	s.c.t.Helper()
	body := m.ack("completed")
	body["result"] = result
	s.c.ack(body)
}

func (s *jobSample) retry(id string, result int) {
	s.c.t.Helper()
	s.change(id, "retry", object{})
	s.complete(s.pop(id), result)
}

func (s *jobSample) change(id, action string, body object) {
	s.c.t.Helper()
	if s.ordered {
		body["partition"] = id
	}
	s.c.must("POST /api/v1/jobs/"+s.queue+"/"+id+"/"+action, body, nil)
}

func (s *jobSample) lookUp(id string) (job object) {
	s.c.t.Helper()
	query := "?group=g"
	if s.ordered {
		query += "&partition=" + id
	}
	s.c.must("GET /api/v1/jobs/"+s.queue+"/"+id+query, nil, &job)
	return job
}

// want checks states as wantJobs does, and remembers the jobs for checkUnchanged.
func (s *jobSample) want(states string) {
	s.c.t.Helper()
	if s.seen == nil {
		s.seen = map[string]object{}
	}
	var got []string
	for one := range strings.FieldsSeq(states) {
		id, _, _ := strings.Cut(one, "=")
		s.seen[id] = s.lookUp(id)
		text := fmt.Sprint(id, "=", s.seen[id]["state"])
		for _, name := range []string{"result", "progress"} {
			if value := s.seen[id][name]; value != nil {
				text = fmt.Sprint(text, ":", value)
				break
			}
		}
		got = append(got, text)
	}
	assert.Check(s.c.t, strings.Join(got, " ") == states, "%s has %s", s.queue, got)
}

// checkUnchanged compares the members that both versions have for every job.
func (s *jobSample) checkUnchanged() {
	s.c.t.Helper()
	for id, before := range s.seen {
		now := s.lookUp(id)
		for name := range strings.FieldsSeq("id state result progress attempts retryCount error createdAt endedAt") {
			assert.Check(s.c.t, now[name] == before[name],
				"%s of %s in %s: %v, before %v", name, id, s.queue, now[name], before[name])
		}
	}
}

// goOn ends every job of the sample that can still run.
func (s *jobSample) goOn() {
	s.c.t.Helper()
	s.c.complete(s.pop("waiting"))
	s.complete(s.running, 1)
	s.retry("retrying", 2)
	s.retry("dead", 3)
	s.retry("later", 4)
	s.want("waiting=completed running=completed:1 retrying=completed:2 dead=completed:3 later=completed:4")
	s.checkUnchanged()
}

// checkOneJobForEachID checks what a job queue promises after the upgrade for the ids from before it.
func (s *jobSample) checkOneJobForEachID() {
	s.c.t.Helper()
	if s.ordered {
		return
	}
	for _, id := range []string{"later", "waiting", "running", "retrying"} {
		assert.Check(s.c.t, s.push(id, object{"delayMs": 1000}) == "duplicate", id)
	}
}

func TestJ2_JobsOfAReleaseInEveryStateSurviveTheUpgrade(t *testing.T) {
	forEachRelease(t, func(t *testing.T, n *node) {
		if n.format < outcomeFormat {
			t.Skip("the release has no routes for jobs")
		}
		samples := storeJobSamples(n.c, "old")
		steps := []func(*jobSample){(*jobSample).checkOneJobForEachID, (*jobSample).goOn, func(*jobSample) {}}
		for _, step := range steps {
			n.switchTo(current)
			for _, s := range samples {
				s.checkUnchanged()
				step(s)
			}
		}
	})
}

func TestJ2_EitherVersionReadsTheJobsOfTheOtherWhileAClusterIsUpgraded(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, old: release4, Cluster: harness.ClusterOfProgram(t, release4.program(t), settings...)}
	assert.NilError(t, c.Start())
	c.c = newClient(t, c.Members...)
	old, upgraded := c.Members[0], c.Members[1]
	var all []*jobSample
	store := func(name string) []*jobSample {
		some := storeJobSamples(c.c, name)
		all = append(all, some...)
		return some
	}
	lead := func(b *harness.Broker) {
		c.transfer(b)
		for _, s := range all {
			s.checkUnchanged()
		}
	}
	exchange := func(b *harness.Broker) {
		stop(t, b)
		c.start(b, current)
		assert.NilError(t, c.AwaitHealthy())
	}

	lead(old)
	endedByNew, endedLast := store("old1"), store("old2")
	exchange(upgraded)
	lead(upgraded)
	endedByOld := store("new1")
	endedLast = append(endedLast, store("new2")...)
	for _, s := range endedByNew {
		s.goOn()
	}
	lead(old)
	for _, s := range endedByOld {
		s.goOn()
	}
	lead(upgraded)
	exchange(c.Members[2])
	exchange(old)
	upgradeCluster(t, upgraded)
	lead(old)
	for _, s := range endedLast {
		s.checkOneJobForEachID()
		s.goOn()
	}
	lead(c.Members[2])
	assert.NilError(t, c.AwaitEqualDigests())
}

// transferJobs pipes the export of one program into the import of the current one, and returns a client of the target.
func transferJobs(t *testing.T, program string, from *harness.Broker) *client {
	to := harness.ForTest(t, settings...)
	assert.NilError(t, to.Start())
	binary, err := harness.Binary()
	assert.NilError(t, err)
	lines, err := exec.CommandContext(t.Context(), cmp.Or(program, binary), "export", "-url", from.URL).Output()
	assert.NilError(t, err)
	load := exec.CommandContext(t.Context(), binary, "import", "-url", to.URL)
	load.Stdin = bytes.NewReader(lines)
	output, err := load.CombinedOutput()
	assert.NilError(t, err, "%s", output)
	return newClient(t, to)
}

func TestJ2_AnExportOfAReleaseSaysLessThanOneAfterItsUpgrade(t *testing.T) {
	t.Parallel()
	n := &node{Broker: harness.ForTest(t, settings...), release: release4, t: t}
	n.KeepPort, n.end = true, n.Kill
	n.start(release4.program(t))
	c := newClient(t, n.Broker)
	samples := storeJobSamples(c, "old")
	c.runJob("old", "completed", nil)
	c.push("imported", "untold")
	cursors := []object{{"partition": "Default", "next": 1}}
	groups := []object{{"name": "g", "cursors": cursors}}
	c.must("POST /internal/import", object{"queue": "imported", "groups": groups}, nil)
	untold := func(c *client) { (&jobSample{c: c, queue: "imported"}).want("untold=done") }
	untold(c)
	const kept = "result=completed:7 dead=failed retried=completed:8 cancelled=cancelled never=cancelled " +
		"notForUs=cancelled later=scheduled waiting=waiting "
	check := func(to *client, states string) {
		for _, s := range samples {
			(&jobSample{c: to, queue: s.queue, ordered: s.ordered}).want(kept + states)
		}
	}
	check(transferJobs(t, release4.program(t), n.Broker), "skipped=done plain=done")
	n.switchTo(current)
	to := transferJobs(t, current, n.Broker)
	check(to, "skipped=skipped plain=completed")
	to.wantJobs("old=completed")
	untold(to)
}
