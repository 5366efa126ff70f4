package cli

import (
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// workJobs pops all that g gets of q, whose payloads are numbers. It completes those that finishes accepts, keeps the
// leases of the others, and returns both, sorted.
func (s *testBroker) workJobs(finishes func(n int) bool) (got []int) {
	for {
		req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Batch: 1000}
		res, err := s.broker.Consumer.Pop(s.Context(), req)
		assert.NilError(s, err)
		if len(res.Messages) == 0 {
			return slices.Sorted(slices.Values(got))
		}
		var acks []consume.AckItem
		for _, m := range res.Messages {
			n, err := strconv.Atoi(string(m.Payload))
			assert.NilError(s, err)
			got = append(got, n)
			if finishes(n) {
				acks = append(acks, consume.AckItem{
					TxnID: m.TxnID, Partition: m.JobHandle.String(), Signal: consume.Completed, DelayMS: -1,
				})
			}
		}
		results, err := s.broker.Consumer.Ack(s.Context(), state.DefaultTenant, "g", acks)
		assert.NilError(s, err)
		for _, r := range results {
			assert.Assert(s, r.Success, r.Error)
		}
	}
}

func everyJob(int) bool { return true }

// scatteredJobs returns a broker on which g has completed the even ones of n jobs, and holds the odd ones.
func scatteredJobs(t *testing.T, n int) (s *testBroker, open []int) {
	s = newTestBroker(t)
	s.do("queue configure q -create -jobs priorities=true leaseTime=1d")
	s.drain("g")
	items := make([]produce.PushItem, n)
	for i := range items {
		items[i] = produce.PushItem{Queue: "q", Payload: []byte(strconv.Itoa(i))}
		if i < 4 {
			items[i].Options.Priority = 5
		}
		if i%2 == 1 {
			open = append(open, i)
		}
	}
	_, err := s.broker.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, items)
	assert.NilError(t, err)
	s.workJobs(func(n int) bool { return n%2 == 0 })
	return s, open
}

func TestAnImportKeepsScatteredJobsOpenOrFinished(t *testing.T) {
	t.Parallel()
	from, open := scatteredJobs(t, 20_100) // more than one page of completions
	to := newTestBroker(t)
	to.importLines(from.do("export"))
	assert.DeepEqual(t, to.workJobs(everyJob), open)
}

func TestJobsReturnToADeletedQueueThatIsInUseAgain(t *testing.T) {
	t.Parallel()
	s, open := scatteredJobs(t, 2500)
	export := s.do("export")
	s.do("queue delete q -yes")
	s.do("push q 7000 7001")
	held := s.lines(s.do("pop q -group g -mode all -json"))[0]
	popped := make(chan []int, 200)
	front := s.through(func(path string) bool {
		if path == "/internal/import/messages" {
			popped <- s.workJobs(func(n int) bool { return n%3 == 0 })
		}
		return true
	})
	front.run(exit.OK, export, "import", "-deleted")
	front.run(exit.OK, export, "import", "-deleted")
	close(popped)
	s.post("/api/v1/ack", held)
	got := s.workJobs(everyJob)
	for some := range popped {
		got = append(got, some...)
	}
	slices.Sort(got)
	assert.DeepEqual(t, got, append(open, 7001))
}

func TestAnImportOfJobsStopsAtTheMemoryLimitAndGoesOnLater(t *testing.T) {
	t.Parallel()
	from, open := scatteredJobs(t, 1500)
	export := from.do("export")
	to := newTestBrokerWith(t, engine.Config{Now: newClock(), OpenJobsBytes: 80_000}, api.Config{})
	_, said := to.run(exit.Failure, export, "import")
	to.contains(said, "QUEEN_OPEN_JOBS_MB")
	got := to.workJobs(everyJob)
	to.importLines(export)
	assert.DeepEqual(t, append(got, to.workJobs(everyJob)...), open)
}

func TestAnImportKeepsAnIDThatAPoolHasTwice(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.do("queue configure q -create -jobs priorities=true dedupWindowSeconds=0")
	from.do("push q -id m -priority 5 1")
	from.do("push q -id m 2")
	to.importLines(from.do("export"))
	assert.Equal(t, to.drain("g"), "1 2")
}

func TestAnImportedReplayOfAJobStaysWithItsGroup(t *testing.T) {
	t.Parallel()
	s, _ := scatteredJobs(t, 0)
	s.drain("other")
	s.post("/internal/import/messages", map[string]any{"items": []map[string]any{
		{"queue": "q", "payload": 1},
		{"queue": "q", "payload": 2, "onlyGroup": "other"},
		{"queue": "q", "payload": 3, "done": []string{"g"}},
	}})
	assert.Equal(t, s.drain("g"), "1")
	assert.Equal(t, s.drain("other"), "1 2 3")
}

func TestABackupKeepsOpenJobsWithTheirLeases(t *testing.T) {
	t.Parallel()
	from, open := scatteredJobs(t, 3000)
	archive, dir := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
	for _, args := range [][]string{{"backup", from.url, archive}, {"restore", archive, dir}} {
		code, _, said := start(t, nil, args...)
		assert.Equal(t, code, exit.OK, said)
	}
	var ahead atomic.Int64
	clock := newClock()
	now := func() int64 { return clock() + ahead.Load() }
	to := newTestBrokerWith(t, engine.Config{Dir: dir, Now: now}, api.Config{})
	assert.Equal(t, len(to.workJobs(everyJob)), 0)
	ahead.Store(25 * 3600 * state.Second)
	to.broker.Tick()
	assert.DeepEqual(t, to.workJobs(everyJob), open)
}

func TestARetriedJobKeepsItsIDOverAnImport(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.do("queue configure q -create -jobs retryLimit=0")
	fail := func() { from.stdoutWithInput(exit.OK, from.do("pop q -json"), "ack", "-status", "failed") }
	for _, id := range []string{"dead", "waiting"} {
		from.do("push q -id " + id + " 1")
		fail()
		from.do("job retry q " + id)
		if id == "dead" {
			fail()
		}
	}
	to.importLines(from.do("export"))
	to.contains(to.do("pop q -json"), `"originalTransactionId":"waiting"`)
	to.do("job retry q dead")
	to.contains(to.do("pop q -json"), `"originalTransactionId":"dead"`)
}
