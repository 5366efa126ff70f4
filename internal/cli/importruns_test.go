package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/api/wire"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// takenJob is a delivery of a job with steps.
type takenJob struct {
	s *testBroker

	Queue, TransactionID, PartitionID, LeaseID, ID, OriginalID string
	Data                                                       json.RawMessage
	Journal                                                    bool
}

// takeJob waits for the next job of a queue.
func (s *testBroker) takeJob(queue string) *takenJob {
	s.Helper()
	var popped struct{ Messages []*takenJob }
	query := url.Values{"wait": {"true"}, "timeout": {"20000"}, "batch": {"1"}}
	assert.NilError(s, s.client().Get(s.Context(), "/api/v1/pop/queue/"+queue, query, &popped))
	assert.Equal(s, len(popped.Messages), 1)
	popped.Messages[0].s = s
	return popped.Messages[0]
}

// send posts the members of a body to a route of the job.
func (j *takenJob) send(route, members string) *takenJob {
	j.s.Helper()
	body := json.RawMessage(fmt.Sprintf(`{"leaseId":%q,%s}`, j.LeaseID, members))
	_, err := j.s.client().Call(j.s.Context(), http.MethodPost,
		"/api/v1/jobs/"+j.Queue+"/"+j.TransactionID+"/"+route, nil, body)
	assert.NilError(j.s, err)
	return j
}

func (j *takenJob) firstStep(value string) *takenJob {
	return j.send("steps", `"sequence":1,"kind":"step","name":"one","value":`+value)
}

func (j *takenJob) ack(status string, result any) {
	j.s.post("/api/v1/ack", map[string]any{
		"transactionId": j.TransactionID, "partitionId": j.PartitionID, "leaseId": j.LeaseID, "status": status,
		"result": result,
	})
}

func (s *testBroker) pushWorkflow(id string, delayMS int) {
	item := map[string]any{"queue": "q", "transactionId": id, "payload": id, "preset": "jobs", "delayMs": delayMS}
	s.post("/api/v1/push", map[string]any{"items": []any{item}})
}

// wantRun checks the state of a job of q and its journal, such as "waiting step=1".
func (s *testBroker) wantRun(id, want string) {
	s.Helper()
	var job wire.Job
	var journal wire.Journal
	assert.NilError(s, s.client().Get(s.Context(), "/api/v1/jobs/q/"+id, nil, &job))
	assert.NilError(s, s.client().Get(s.Context(), "/api/v1/jobs/q/"+id+"/journal", nil, &journal))
	got := []string{string(job.State)}
	for _, x := range journal.Entries {
		got = append(got, strings.TrimSuffix(fmt.Sprintf("%s=%s%s", x.Kind, x.State, string(x.Value)), "="))
	}
	assert.Equal(s, strings.Join(got, " "), want)
}

// withWorkflows gives q a job with steps in each state, and returns the first delivery of the one that sleeps.
func (s *testBroker) withWorkflows() (sleeper *takenJob) {
	s.pushWorkflow("asleep", 0)
	sleeper = s.takeJob("q").firstStep("1").send("suspend", `"events":0`)
	s.pushWorkflow("dead", 0)
	s.takeJob("q").firstStep("2").ack("dlq", nil)
	s.pushWorkflow("running", 0)
	s.takeJob("q").firstStep("3")
	s.pushWorkflow("delayed", 3_600_000)
	s.post("/api/v1/jobs/q/delayed/events", map[string]any{"name": "early", "value": 4})
	return sleeper
}

func (s *testBroker) wantWorkflows(sleeper *takenJob) {
	s.Helper()
	s.wantRun("asleep", "suspended step=1")
	s.wantRun("dead", "failed step=2")
	s.wantRun("running", "waiting step=3")
	s.wantRun("delayed", "suspended event=4")

	running := s.takeJob("q")
	assert.Assert(s, running.Journal)
	running.send("steps", `"sequence":2,"kind":"step","name":"two"`).ack("completed", nil)
	s.wantRun("running", "completed step=3 step")

	s.post("/api/v1/jobs/q/asleep/events", map[string]any{"name": "go"})
	woken := s.takeJob("q")
	assert.Equal(s, fmt.Sprint(string(woken.Data), woken.Journal, woken.OriginalID), `"asleep"true`+sleeper.ID)
	woken.ack("completed", nil)

	s.post("/api/v1/jobs/q/dead/retry", map[string]any{})
	assert.Assert(s, s.takeJob("q").Journal)
	s.wantRun("dead", "running step=2")
}

func TestAnImportKeepsTheStepsOfJobs(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	sleeper := from.withWorkflows()
	export := from.do("export")
	to.importLines(export)
	to.importLines(export)
	to.wantWorkflows(sleeper)

	to.importLines(export)
	to.wantRun("asleep", "completed step=1 event")
	assert.Equal(t, to.broker.Timers.Stats().Pending, 1)
}

func TestAnImportKeepsWhatAReplayAndAnErasureNeedOfARun(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.pushWorkflow("parent", 0)
	const children = `"sequence":1,"kind":"children","name":"kids","items":[{"queue":"kids","payload":1}]`
	from.takeJob("q").send("steps", children).send("suspend", `"events":0`)
	from.takeJob("kids").ack("completed", 7)
	from.broker.Jobs.EndRuns(engine.Request)
	to.importLines(from.do("export"))

	seek := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", To: admin.SeekTarget{ToBeginning: true}}
	_, err := to.broker.Admin.Seek(t.Context(), seek)
	assert.NilError(t, err)
	to.wantRun("parent", "suspended children child=completed7")
	to.do("queue purge kids -erase -yes -prefix " + state.DefaultPartition)
	to.wantRun("parent", "suspended children child=completed")
}

func TestANewGroupGetsARetriedRunOnceAfterAnImport(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.pushWorkflow("a", 0)
	from.takeJob("q").firstStep("1").ack("dlq", nil)
	from.post("/api/v1/jobs/q/a/retry", map[string]any{})
	last := from.takeJob("q")
	last.ack("completed", nil)
	from.broker.Jobs.EndRuns(engine.Request)
	export := from.do("export")
	to.importLines(export)
	to.importLines(export)

	for _, s := range []*testBroker{from, to} {
		var popped struct{ Messages []takenJob }
		query := url.Values{"consumerGroup": {"new"}, "subscriptionMode": {"all"}, "batch": {"10"}}
		assert.NilError(t, s.client().Get(t.Context(), "/api/v1/pop/queue/q", query, &popped))
		assert.Equal(t, len(popped.Messages), 1)
		assert.Equal(t, popped.Messages[0].TransactionID, last.TransactionID)
	}
}

func TestADeadLetterKeepsItsStepsWithoutItsMessage(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.pushWorkflow("dead", 0)
	from.takeJob("q").firstStep("2").ack("dlq", nil)
	from.do("queue purge q -yes")
	to.importLines(from.do("export"))
	to.broker.Jobs.EndRuns(engine.Request)
	to.wantRun("dead", "failed step=2")
	to.post("/api/v1/jobs/q/dead/retry", map[string]any{})
	assert.Assert(t, to.takeJob("q").Journal)
}

func TestADeletedQueueIsRestoredWithTheStepsOfItsJobs(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	sleeper := u.withWorkflows()
	u.do("queue delete q -yes")
	u.broker.Jobs.EndRuns(engine.Request)
	u.restoreAll()
	u.wantRun("asleep", "suspended step=1")
	u.wantRun("dead", "failed step=2")
	u.wantRun("running", "waiting step=3")
	u.post("/api/v1/jobs/q/asleep/events", map[string]any{"name": "go"})
	u.takeJob("q")
	assert.Equal(t, u.takeJob("q").OriginalID, sleeper.ID)
}

// withChildren gives q a parent whose children in kids have completed, sleep, wait and are delayed.
func (s *testBroker) withChildren() {
	const child = `{"queue":"kids","payload":1}`
	s.pushWorkflow("parent", 0)
	s.takeJob("q").send("steps", `"sequence":1,"kind":"children","name":"kids","items":[`+
		strings.Repeat(child+",", 3)+`{"queue":"kids","payload":1,"delayMs":3600000}]`).
		send("suspend", `"childrenEnded":4`)
	s.takeJob("kids").ack("completed", 1)
	s.takeJob("kids").firstStep("1").send("suspend", `"events":0`)
	s.broker.Jobs.EndRuns(engine.Request)
}

func TestAnImportedParentWaitsForItsChildren(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.withChildren()
	export := from.do("export")
	isFirst := true
	to.through(func(path string) bool {
		if path == "/internal/import/runs" && isFirst { // a child ends before it is linked
			isFirst = false
			to.takeJob("kids").ack("completed", 3)
		}
		return true
	}).run(exit.OK, export, "import")
	to.importLines(export)
	to.broker.Jobs.EndRuns(engine.Request)
	to.wantRun("parent", "suspended children child=completed1 child=completed3")

	var waiting wire.Children
	assert.NilError(t, to.client().Get(t.Context(), "/api/v1/jobs/q/parent/children", nil, &waiting))
	assert.Equal(t, len(waiting.Jobs), 2)
	for i, child := range waiting.Jobs {
		to.post("/api/v1/jobs/kids/"+child.ID+"/retry", map[string]any{})
		to.takeJob("kids").ack("completed", 2+2*i)
	}
	to.takeJob("q")
	to.wantRun("parent", "running children child=completed1 child=completed3 child=completed2 child=completed4")
}

func TestAnImportedParentDoesNotWaitForChildrenThatAreMissing(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.withChildren()
	from.contains(from.stderrOf(exit.OK, "export", "-queue", "q"), `wait for children in "kids"`)
	to.do("queue configure kids -create -jobs")
	to.importLines(from.do("export -queue q"))
	to.takeJob("q")
	to.wantRun("parent", "running children child=completed1 child=done child=done child=done")
}

func TestAJobThatSuspendsDuringAnExportKeepsItsJournal(t *testing.T) {
	from, to := newTestBroker(t), newTestBroker(t)
	from.pushWorkflow("earlier", 0)
	from.takeJob("q") // still running, so the cursor does not pass a
	from.pushWorkflow("a", 0)
	j := from.takeJob("q").firstStep("1")
	isFirst := true
	export := from.through(func(path string) bool {
		if path == "/internal/export/runs" && isFirst {
			isFirst = false
			j.send("suspend", `"events":0`)
		}
		return true
	}).do("export")
	to.importLines(export)
	to.wantRun("a", "suspended step=1")
}

func TestTheLargestJournalCanBeImported(t *testing.T) {
	from, to := newTestBroker(t), newTestBroker(t)
	from.pushWorkflow("a", 0)
	const n = journal.MaxChildBytes/journal.MaxValueBytes + 2
	j := from.takeJob("q")
	value := strings.Repeat("x", 255<<10)
	for i := range 60 {
		j.send("steps", fmt.Sprintf(`"sequence":%d,"kind":"step","name":"s%d","value":%q`, i+1, i, value))
	}
	j.send("steps", `"sequence":61,"kind":"children","name":"kids","items":[`+
		strings.Repeat(`{"queue":"kids","payload":1},`, n-1)+`{"queue":"kids","payload":1}]`)
	j.send("suspend", `"events":0`)
	for range n {
		from.takeJob("kids").ack("completed", value)
	}
	from.broker.Jobs.EndRuns(engine.Request)
	to.importLines(from.do("export -queue q"))
	assert.Equal(t, to.broker.Engine.State.Runs.Len(), 1)
}

func TestTheTimerOfASuspendedJobCannotBeRescheduled(t *testing.T) {
	s := newTestBroker(t)
	s.pushWorkflow("a", 0)
	s.takeJob("q").firstStep("1").send("suspend", `"events":0`)
	var key string
	for timer := range s.broker.Engine.State.Timers.Frozen().From(state.Key{}) {
		key = timer.Name
	}
	const schedule = `{"operations":[{"op":"schedule","queue":"q","timerKey":%q,` +
		`"txn":"a","payload":"MQ==","delayMs":9}]}`
	res, err := http.Post(s.url+"/api/v1/timers", "application/json", strings.NewReader(fmt.Sprintf(schedule, key)))
	assert.NilError(t, err)
	assert.NilError(t, res.Body.Close())
	assert.Equal(t, res.StatusCode, http.StatusBadRequest)
	s.wantRun("a", "suspended step=1")
}
