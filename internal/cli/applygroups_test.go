package cli

import (
	"context"
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/exit"
)

// runJob has a worker without a group complete the next job of q.
func (s *testBroker) runJob() {
	s.Helper()
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	options := client.ConsumeOptions{Queue: "q", Batch: 1}
	assert.NilError(s, s.client().Consume(ctx, options, func(context.Context, client.Message) error {
		stop()
		return nil
	}))
}

func newUsedJobQueue(t *testing.T) *testBroker {
	s := newTestBroker(t)
	s.do("queue configure q -jobs -create")
	s.do("push q 1")
	s.runJob()
	s.do("push q 2")
	return s
}

func TestApplyGivesTheFirstGroupOfAJobQueueThePlaceOfTheDefaultOneJ12(t *testing.T) {
	s := newUsedJobQueue(t)
	s.do("group flow " + client.DefaultGroup + " q -rate 77")
	const file = `queues:
  q:
    groups:
      some: {where: data > 0}
      mailer: {flow: {overrides: {k: {weight: 2}}}}
      audit:
`
	before := s.do("apply -print")
	s.contains(s.apply(exit.Drift, file, "-dry-run"), `would create group "mailer" on queue "q": takes over`)
	assert.Equal(t, s.do("apply -print"), before)
	s.apply(exit.OK, file)
	assert.Equal(t, s.apply(exit.OK, file), noDrift)
	s.contains(s.do("group flow mailer q"), "77")
	for group, want := range map[string]int{"mailer": 1, "audit": 2, "some": 2} {
		assert.Equal(t, len(s.lines(s.do("pop q -json -n 9 -group "+group))), want, group)
	}
	s.contains(s.apply(exit.Failure, "queues: {q: {groups: {__QUEUE_MODE__: }}}"), `"mailer" has the place`)
}

func TestApplyRefusesAGroupThatWouldRunJobsAgainJ12(t *testing.T) {
	s := newUsedJobQueue(t)
	f := func(queue, want string) {
		t.Helper()
		before := s.do("apply -print")
		s.contains(s.apply(exit.Failure, "queues:\n  a:\n  "+queue), "nothing was changed", "line 3: ", want)
		assert.Equal(t, s.do("apply -print"), before)
	}
	f("q: {groups: {mailer: {where: data > 1}}}", "filter")
	f("q: {groups: {mailer: , __QUEUE_MODE__: }}", "remove __QUEUE_MODE__ from the file")
	s.do("pop q")
	f("q: {groups: {mailer: }}", "other than the workers")
	s.do("push ordered 1")
	s.do("pop ordered -ack")
	f("ordered: {preset: jobs, groups: {mailer: }}", "make the queue a job queue first")

	s.stdoutOf(exit.Empty, "pop", "q", "-group", "audit") // the remedy for a second group that is meant
	s.apply(exit.OK, "queues: {q: {groups: {audit: {flow: {rate: 5}}}}}")
	printed := s.do("apply -print")
	empty := newTestBroker(t)
	empty.apply(exit.OK, printed)
	assert.Equal(t, empty.apply(exit.OK, printed), noDrift)
}
