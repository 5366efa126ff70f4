package cli

import (
	"testing"

	"queend/internal/cli/exit"
)

func TestRemovedMessagesAreNamedWithAndWithoutAGroup(t *testing.T) {
	s := newTestBroker(t)
	s.do("push q 1")
	s.do("queue configure -yes q maxMessages=1 overflow=dropOldest")
	s.do("push q 2 3")
	s.contains(s.do("why q"), "dropOldest removed 2 messages that no group had consumed")
	s.do("pop -ack -group g -mode all q")
	s.do("push q 4 5")
	s.contains(s.do("why q"), "1 message that the group had not consumed", "2 messages while the queue had no group")
	s.contains(s.do("queue show q"), `dropOldest removed 1 message that group "g" had not consumed`)
	c, screen := onScreen(40, "QUEEND_URL="+s.url)
	run(c, []string{"queue", "show", "q"})
	s.contains(screen.String(), "dropOldest removed 1 message that group\n\"g\" had not consumed")
	s.contains(s.do("queue show -json q"), `"removedUnconsumed":[{"consumerGroup":"g","reason":"dropOldest","messages":1,`)
	s.contains(s.stderrOf(exit.OK, "why"), "1 queue removed messages before they were consumed")
}

func TestWhyOffersADelayAfterImmediateRetries(t *testing.T) {
	s := newTestBroker(t)
	s.do("push q 1")
	for range 4 {
		s.stdoutWithInput(exit.OK, s.do("pop -json q"), "ack", "-status", "failed")
	}
	commands, _ := s.commandsFor("immediate_retries", "q")
	if len(commands) == 0 {
		t.Fatal("why suggests nothing")
	}
	s.stdoutOf(exit.OK, splitInBash(t, commands[0])[1:]...)
	if _, still := s.commandsFor("immediate_retries", "q"); still {
		t.Errorf("%s did not help", commands[0])
	}
}

func TestTheLastErrorOfADeadLetterIsListedAndExported(t *testing.T) {
	s, other := newTestBroker(t), newTestBroker(t)
	s.do("push q 1")
	s.stdoutWithInput(exit.OK, s.do("pop -json -group g -mode all q"), "ack", "-status", "failed", "-error", "card declined")
	s.do("group skip -yes -dead-letter g q Default")
	other.stdoutWithInput(exit.OK, s.do("export -queue q"), "import")
	for _, b := range []*testBroker{s, other} {
		b.contains(b.do("dlq list q"), "skipped by an operator: card declined")
		b.contains(b.do("dlq list -json q"), `"errorMessage":"skipped by an operator"`, `"lastError":"card declined"`)
	}
}
