package cli

import (
	"testing"

	"queend/internal/cli/exit"
)

func TestWhyAdvisesParallelDeliveryAndThenCountsJobs(t *testing.T) {
	s := withBacklog(t)
	s.do("queue configure -create jobs redeliveryDelayMs=3600000")
	s.stdoutWithInput(exit.OK, "1\n2\n3\n", "push", "jobs")
	s.stdoutWithInput(exit.OK, s.do("pop jobs -n 1 -json"), "ack", "-status", "failed", "-error", "boom")
	s.contains(s.do("why jobs"), "If the messages need no order:", "jobs delivery=parallel\n")
	s.do("queue configure jobs delivery=parallel")
	s.do("pop jobs -n 1")
	s.contains(s.do("why jobs"), "(1 job ready, 1 running, 1 delayed)", `"boom"`, "-offset 0 -dead-letter")
	s.contains(s.do("group show __QUEUE_MODE__ jobs"), "READY", "RUNNING", "DELAYED", "boom")
}
