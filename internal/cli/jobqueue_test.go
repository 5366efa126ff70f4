package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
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

func TestConfigureChangesNothingOnABrokerThatLacksAnOption(t *testing.T) {
	t.Parallel()
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reply := `{"options":{},"warnings":["maxRunSeconds is ignored: there is no such option"]}`
		if r.Method == http.MethodPost {
			var body struct {
				DryRun  bool
				Options map[string]any
			}
			assert.Check(t, json.NewDecoder(r.Body).Decode(&body))
			assert.Check(t, body.DryRun || body.Options["maxRunSeconds"] == nil, "the other options were applied")
		}
		_, err := io.WriteString(w, reply)
		assert.Check(t, err)
	}))
	defer older.Close()
	s := &testBroker{T: t, url: older.URL}
	s.refused(exit.Failure, "queue configure q -create maxRunSeconds=4", "has no option maxRunSeconds")
	s.do("queue configure q -create -reset maxRunSeconds")
}
