package cli

import (
	"net/url"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

func TestPopLeavesTheNumberOfPartitionsToTheBroker(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push work -partition a 1")
	s.pops(url.Values{"consumerGroup": {"latest"}, "subscriptionMode": {"all"}, "conflation": {"true"}})
	s.do("push work -partition b 2")
	s.do("push work -partition c 3")
	assert.Equal(t, len(s.lines(s.do("pop work -group latest -n 2 -json"))), 2)
}

func TestPopLimitsTheMessagesOfOnePartition(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push q 1 2 3")
	assert.Equal(t, len(s.lines(s.do("pop q -n 3 -per-partition 2 -json"))), 2)
	s.refused(exit.Usage, "pop q -per-partition 0", "-per-partition")
	s.refused(exit.Usage, "pop q -partitions 0", "-partitions")
}

func TestOneCommandMakesAQueueForJobs(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	out, warnings := s.run(exit.OK, "", "queue", "configure", "q", "-create", "-jobs", "retryLimit=4")
	assert.Equal(t, warnings, "")
	assert.Equal(t, out, `created queue "q": delivery parallel, maxDeliveries 5, redeliveryDelayMaxMs 300000, `+
		"redeliveryDelayMs 1000, redeliveryJitterPercent 25, retryLimit 4, retryScope message\n")
	s.contains(s.do("queue configure plain -create"), `created queue "plain"`+"\n")
}
