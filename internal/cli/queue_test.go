package cli

import (
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

// do runs a command line whose words have no spaces, and returns its standard output.
func (s *testBroker) do(line string) string {
	s.Helper()
	return s.stdoutOf(exit.OK, strings.Fields(line)...)
}

// refused runs such a line, which must fail, and looks for text in its standard error.
func (s *testBroker) refused(code int, line string, parts ...string) {
	s.Helper()
	s.contains(s.stderrOf(code, strings.Fields(line)...), parts...)
}

// withBacklog returns a broker whose queue q has the messages t-1 to t-3 in partition p. The
// group g has completed the first.
func withBacklog(t *testing.T) *testBroker {
	t.Helper()
	s := newTestBroker(t)
	s.do("push q -partition p -id t 1 2 3")
	s.do("pop q -group g -mode all -ack")
	return s
}

// snapshot returns the queues with their options, messages, groups and dead letters.
func (s *testBroker) snapshot() string {
	s.Helper()
	return s.do("export")
}

func TestCommandsThatDestroyNeedConsent(t *testing.T) {
	for line, plan := range map[string]string{
		"queue delete q": `delete queue "q" with 3 messages (2 pending) and 0 dead letters`,
		"queue purge q":  `remove 3 messages from 1 partition of queue "q"`,
		"queue configure q maxWaitTimeSeconds=1d": "removes messages older than 86400 s",
		"group delete g":         `delete group "g" on queue "q", where it has not completed 2 messages`,
		"group delete g q":       `delete group "g" on queue "q"`,
		"group seek g q -to end": "repeating 0 messages and passing over 2",
		"group skip g q p":       `skip message "t-2" at offset 1`,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			s, args := withBacklog(t), strings.Fields(line)
			before := s.snapshot()
			_, said := s.run(exit.Usage, "yes\n", args...) // a pipe cannot answer
			s.contains(said, plan, "add -yes")
			s.contains(s.do(line+" -dry-run -yes"), "would ", plan)
			s.contains(s.do(line+" -dry-run -json"), `"dryRun":true`)
			for _, answer := range []string{"\n", "no\n", "y", "yikes\n"} {
				s.contains(s.atTerminal(exit.Failure, answer, args...), plan, "[y/N]", "nothing was changed")
			}
			if after := s.snapshot(); after != before {
				t.Fatalf("changed without consent:\n%s\n%s", before, after)
			}
			s.atTerminal(exit.OK, "Y\r\n", args...)
			if s.snapshot() == before {
				t.Error("nothing changed after consent")
			}
		})
	}
}

func TestUnknownNamesAreRefusedAndChangeNothing(t *testing.T) {
	s := withBacklog(t)
	before := s.snapshot()
	for want, lines := range map[string][]string{
		`queue "typo" does not exist`: {
			"queue show typo", "queue configure typo leaseTime=5", "queue purge typo -yes", "queue delete typo -yes", "why typo", "leases typo", "workers typo",
			"group show g typo", "group seek g typo -to end -yes", "group pause g typo", "group resume g typo", "group skip g typo p -yes",
			"group delete g typo -yes", "ack typo t-2", "search typo", "dlq replay typo -id t-1",
		},
		`queue "q" has no group "typo"`: {
			"group show typo q", "group seek typo q -to end -yes", "group pause typo q", "group resume typo q", "group skip typo q p -yes",
			"group delete typo q -yes", "why q -group typo", "search q -group typo", "ack q t-2 -partition p -group typo",
		},
		`group "typo" does not exist`: {"group show typo", "group delete typo -yes"},
		`no partition "typo"`: {
			"queue purge q -partition typo -yes", "group seek g q -partition typo -to end -yes", "group skip g q typo -yes", "ack q t-2 -partition typo -group g",
		},
	} {
		for _, line := range lines {
			s.refused(exit.Failure, line, want)
		}
	}
	// These are what an unset shell variable leaves.
	for _, line := range []string{
		"queue purge q -yes -partition=", "queue purge q -yes -before=", "group seek g q -yes -to end -partition=", "group seek g q -yes -to=",
		"group skip g q p -yes -offset=", "group pause g q -for=", "ack q t-2 -partition p -group=", "maintenance -pop=", "dlq replay q -id=", "dlq replay q -payload=",
	} {
		s.refused(exit.Usage, line)
	}
	s.stderrOf(exit.Failure, "group", "delete", "-yes", "g", "")
	s.stderrOf(exit.Failure, "group", "skip", "-yes", "g", "q", "")
	if after := s.snapshot(); after != before {
		t.Fatalf("%s\n%s", before, after)
	}
}

func TestConfigureChangesOnlyWhatIsNamed(t *testing.T) {
	s := newTestBroker(t)
	s.contains(s.do("queue configure q -create -dry-run"), `would create queue "q"`)
	s.refused(exit.Failure, "queue show q", "does not exist")
	s.contains(s.do("queue configure q -create leaseTime=2m namespace=shop maxMessages=1000000"), `created queue "q": leaseTime 120, maxMessages 1000000, namespace shop`)
	s.contains(s.do("queue configure q retryLimit=5"), `changed queue "q": retryLimit from 3 to 5`+"\n")
	s.contains(s.do("queue configure q retryLimit=5"), "nothing to change")
	s.contains(s.do("queue configure q task=eu"), `task from "" to eu`)
	s.contains(s.do("queue show q -json"), `"leaseTime":120`, `"retryLimit":5`, `"namespace":"shop"`, `"maxMessages":1000000`)
	s.contains(s.do("queue configure q -reset leaseTime -reset maxMessages"), "leaseTime from 120 to 300", "maxMessages from 1000000 to 0")
	s.refused(exit.Usage, "queue configure q retryLimit=9 leasetime=5", `"leasetime"`)
	s.refused(exit.Failure, "queue configure q retryLimit=9 overflow=drop", "dropOldest")
	s.refused(exit.Usage, "queue configure q", "name an option")
	s.contains(s.do("queue show q"), "retryLimit                  5\n")
}

func TestConfigureAsksOnlyForAStricterLimit(t *testing.T) {
	s := withBacklog(t)
	s.refused(exit.OK, "queue configure q retentionSeconds=1h", "no effect without retentionEnabled")
	s.refused(exit.Usage, "queue configure q retentionEnabled=true", "older than 3600 s")
	s.do("queue configure q retentionEnabled=true -yes")
	s.do("queue configure q retentionSeconds=2h leaseTime=5 maxMessages=2")
	s.refused(exit.Usage, "queue configure q retentionSeconds=1h", "older than 3600 s")
	s.refused(exit.Usage, "queue configure q overflow=dropOldest", "backlog has more than 2")
}

func TestPurgeTakesAPartitionAndATime(t *testing.T) {
	s := withBacklog(t)
	s.do("push q -partition other 1")
	s.contains(s.do("queue purge q -before 1h -yes"), "removed 0 messages pushed before ")
	s.contains(s.do("queue purge q -partition p -yes"), `removed 3 messages from partition "p"`)
	s.contains(s.do("queue show q -json"), `"messages":1,`, `"group":"g"`)
}

func TestPurgedMessagesHaveNoSize(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push q 1")
	s.do("queue purge q -yes")
	s.contains(s.do("queue show q -json"), `"retainedBytes":0`)
}
