package cli

import (
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/api"
	"queend/internal/engine"
)

// newForgetfulBroker returns a broker on which removePartitions is quick.
func newForgetfulBroker(t *testing.T) *testBroker {
	s := newTestBrokerWith(t, engine.Config{Now: newClock(), TxnWindowSeconds: 1, RetentionMS: 100}, api.Config{})
	s.do("queue configure q -create -yes dedupWindowSeconds=1")
	return s
}

// removePartitions lets the messages of q expire, and its partitions go as idle.
func (s *testBroker) removePartitions() {
	s.Helper()
	s.do("queue configure q -yes maxWaitTimeSeconds=1 partitionIdleSeconds=1")
	poll.WaitOn(s, func(poll.LogT) poll.Result {
		q, err := s.client().Queue(s.Context(), "q")
		if err != nil || len(q.Partitions) > 0 {
			return poll.Continue("a partition is still there: %v", err)
		}
		return poll.Success()
	}, poll.WithTimeout(time.Minute))
	s.do("queue configure q -yes maxWaitTimeSeconds=0 partitionIdleSeconds=0")
}

func TestAnImportKeepsItsCursorsInAQueueWhoseOffsetsGoOn(t *testing.T) {
	t.Parallel()
	source := newTestBroker(t)
	source.do("push q -partition p 1 2 3")
	source.do("pop q -group g -mode all -n 2 -ack")

	target := newForgetfulBroker(t)
	target.do("push q -partition p 7 7 7 7 7")
	target.removePartitions()

	target.importLines(source.do("export"))
	target.contains(target.do("export"), `"offset":7`)
	assert.Equal(t, target.drain("g"), "3")
}
