package cli

import (
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/api"
	"queend/broker"
)

func TestAnImportKeepsItsCursorsInAQueueWhoseOffsetsGoOn(t *testing.T) {
	t.Parallel()
	source := newTestBroker(t)
	source.do("push q -partition p 1 2 3")
	source.do("pop q -group g -mode all -n 2 -ack")

	target := newTestBrokerWith(t, broker.Config{Now: newClock(), TxnWindowSeconds: 1, RetentionMS: 100}, api.Config{})
	target.do("queue configure q -create -yes maxWaitTimeSeconds=1 dedupWindowSeconds=1 partitionIdleSeconds=1")
	target.do("push q -partition p 7 7 7 7 7")
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		q, err := target.client().Queue(t.Context(), "q")
		if err != nil || len(q.Partitions) > 0 {
			return poll.Continue("the partition is still there: %v", err)
		}
		return poll.Success()
	}, poll.WithTimeout(time.Minute))
	target.do("queue configure q -yes maxWaitTimeSeconds=0 partitionIdleSeconds=0")

	target.importLines(source.do("export"))
	target.contains(target.do("export"), `"offset":7`)
	assert.Equal(t, target.drain("g"), "3")
}
