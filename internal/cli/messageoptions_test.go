package cli

import (
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/client"
	"queend/internal/cli/exit"
	"queend/internal/engine"
)

// withOptions returns a broker whose queue q has a dead letter, a message and a timer with priorities.
func withOptions(t *testing.T) *testBroker {
	s := newTestBroker(t)
	s.do("queue configure q -create priorities=true")
	s.do("push q -partition p -id dead -priority 3 1")
	s.do("pop q -group g -mode all")
	s.do("group skip -dead-letter -yes g q p")
	s.do("push q -partition p -id urgent -priority 9 -ttl 1h 2")
	s.do("timer schedule q k 3 -delay 1h -priority 5 -ttl 90")
	return s
}

// wantOptions checks that the commands show what withOptions has stored.
func (s *testBroker) wantOptions() {
	s.Helper()
	s.contains(s.do("peek q"), "PRIORITY", "EXPIRES")
	s.contains(s.do("peek q -n 1 -json"), `"priority":9,"expiresAt":"20`)
	s.contains(s.do("tail q -once -json"), `"priority":9,"expiresAt":"20`)
	s.contains(s.do("dlq list q"), "PRIORITY")
	s.contains(s.do("dlq list q -json"), `"priority":3`)
	s.contains(strings.Join(strings.Fields(s.do("timer show q k")), " "), "priority 5 lifetime 90 seconds")
}

func TestCommandsSetAndShowPrioritiesAndLifetimes(t *testing.T) {
	t.Parallel()
	s := withOptions(t)
	s.wantOptions()
	s.contains(s.do("group show g q"), "PRIORITY")
	s.do("push plain 1")
	assert.Equal(t, strings.Join(strings.Fields(s.do("peek plain"))[:7], " "), "CREATED PARTITION OFFSET STATUS TRANSACTION ID PAYLOAD")
	s.refused(exit.Failure, "push plain -priority 1 2", "the option priorities")
	s.refused(exit.Usage, "push q -priority 10 1", "-priority")
	s.refused(exit.Usage, "push q -ttl 0 1", "-ttl")
	s.refused(exit.Usage, "timer schedule q k 1 -delay 1h -ttl 366d", "-ttl")
}

func TestAnImportKeepsPrioritiesAndLifetimes(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"true", "false"} {
		source, target := withOptions(t), newTestBroker(t)
		source.do("queue configure q priorities=" + option)
		begun := time.Now()
		target.importLines(source.do("export"))
		took := time.Since(begun)
		target.wantOptions()
		assert.Equal(t, strings.Contains(target.do("export"), `"priorities":true`), option == "true")
		expiry := func(s *testBroker) time.Time { return s.timeIn(s.lines(s.do("peek q -n 1 -json"))[0], "expiresAt") }
		later := expiry(target).Sub(expiry(source))
		assert.Assert(t, later >= 0 && later <= time.Second+took, "it expires %v later", later)
	}
}

func TestAnImportedMessageThatHasExpiredKeepsItsOffsetAndIsNotDelivered(t *testing.T) {
	t.Parallel()
	s := newTestBrokerWith(t, engine.Config{Now: realClock}, api.Config{})
	const head = `{"kind":"message","queue":"q","partition":"p","payload":1,`
	s.importLines(
		`{"kind":"queue","queue":"q","options":{"onExpiry":"deadLetter"}}`,
		head+`"offset":0,"transactionId":"old","expiresAt":"2020-01-01T00:00:00Z"}`,
		head+`"offset":1,"transactionId":"fresh"}`,
	)
	s.contains(s.do("pop q -json"), `"transactionId":"fresh"`, `"offset":1`)
	s.contains(s.do("dlq list q -json"), `"transactionId":"old"`, `"errorMessage":"expired"`)
}

func TestAnImportSchedulesATimerWhoseQueueIsGoneWithoutItsPriority(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure ranked -create priorities=true")
	due := time.Now().Add(time.Hour).Format(time.RFC3339)
	timer := `{"kind":"timer","key":"k","transactionId":"t","payload":1,"priority":5,"deliverAt":"` + due + `",`
	s.importLines(timer+`"queue":"gone"}`, timer+`"queue":"ranked"}`)
	assert.Assert(t, !strings.Contains(s.do("timer show gone k"), "priority"))
	s.contains(s.do("timer show ranked k"), "priority")
}

func TestTheClientDiscoversQueuesByPriority(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	for _, queue := range []string{"n.a", "n.urgent", "n.z"} {
		s.do("push " + queue + " 1 2")
	}
	s.do("queue configure n.urgent priority=5")
	for range 2 {
		got, err := s.client().Pop(t.Context(), client.Pop{Namespace: "n", ByPriority: true, Batch: 1, AutoAck: true})
		assert.NilError(t, err)
		assert.Equal(t, got[0].Queue, "n.urgent")
	}
	for _, bad := range []client.Pop{{Queue: "n.a", ByPriority: true}, {Queue: "n.a", Task: "a"}} {
		_, err := s.client().Pop(t.Context(), bad)
		assert.ErrorIs(t, err, client.ErrBadRequest)
	}
}
