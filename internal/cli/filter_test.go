package cli

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

// idsFrom runs a command line with -json, and returns the transaction ids that it prints.
func (s *testBroker) idsFrom(line string) string {
	s.Helper()
	var ids []string
	for _, m := range s.lines(s.do(line + " -json")) {
		ids = append(ids, m["transactionId"].(string))
	}
	return strings.Join(ids, " ")
}

func TestSearchAndTailTakeAFilter(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.do("push q -partition r -id u -header shop=eu 4")
	for _, command := range []string{"search q", "tail q -once"} {
		for _, filter := range []string{"data>3", "headers.shop='eu'", "partition='r'", "transactionId='u'"} {
			assert.Equal(t, s.idsFrom(command+" -where "+filter), "u", filter)
		}
	}
	assert.Equal(t, s.idsFrom("tail q -partition p -count 1 -where data>1"), "t-2")
	_, notes := s.run(exit.OK, "", "tail", "q", "-once", "-partition", "r", "-where", "data>9")
	s.contains(notes, "read 1 message, and none matches -where")
	_, notes = s.run(exit.OK, "", "tail", "q", "-once", "-n", "0")
	s.contains(notes, `no new messages in queue "q"`)
}

func TestABadFilterIsAUsageErrorOfEveryCommand(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	for _, command := range []string{"search q", "tail q -once", "pop q -group f", "forward q -to http://127.0.0.1:1/ -group f"} {
		s.refused(exit.Usage, command+" -where=", "-where: it has no condition")
		s.refused(exit.Usage, command+" -where data>", "at position 6")
		s.refused(exit.Usage, command+" -where data>1 -where data<3", "join the conditions with and")
	}
	s.refused(exit.Usage, "group filter f q data>", "at position 6")
	s.refused(exit.Usage, "group filter f q []", "it has no condition")
}

func TestEveryCommandRefusesAMistakenFilter(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	for _, line := range []string{
		"search q -where", "tail q -once -where", "pop q -group f -where", "pop q -group f -wait 1m -where",
		"group filter f q", "forward q -group f -to " + s.url + " -where",
	} {
		code, _, said := start(t, []string{"QUEEND_URL=" + s.url}, strings.Fields(line+" headers.v=2")...)
		assert.Check(t, code != exit.OK && strings.Count(said, "headers.v = 2") == 1, "%s: %s", line, said)
	}
}

func TestAGroupGetsAFilterFromPopAndAnotherFromGroupFilter(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	assert.Assert(t, !strings.Contains(s.do("groups"), "WHERE"))
	assert.Assert(t, strings.HasSuffix(s.do("groups -group unknown"), "STATUS\n"))
	assert.Equal(t, s.idsFrom("pop q -group f -mode all -ack -where data>1"), "t-2")
	s.contains(s.do("group show f"), "WHERE", "data > 1")
	_, notes := s.run(exit.OK, "", "group", "show", "f", "q")
	s.contains(notes, "the group has the filter data > 1")
	s.contains(s.do("why q -group f"), "queend search q -where 'data > 1'")
	s.refused(exit.Failure, "forward q -to http://127.0.0.1:1/ -group f -where data>0", "another filter")
	s.refused(exit.Failure, "group filter g q data=1", "has no filter")
	s.refused(exit.Failure, "group filter q f data=1", "the group comes before the queue")
	s.do("group filter f q data=4")
	assert.Equal(t, s.lines(s.do("group list -group f -json"))[0]["where"], "data = 4")
	s.do("push q -partition p -id u 4")
	assert.Equal(t, s.idsFrom("pop q -group f"), "u")
}

func TestWhyOffersASearchWithTheFilter(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{`data.a='$(false)'`, `[["data.a/b","=",[1]]]`} {
		s := newTestBroker(t)
		s.do(`push q -id t {"a":"$(false)","a/b":[1]} 2`)
		s.do("pop q -group f -mode all -n 9 -ack -where " + filter)
		commands, _ := s.commandsFor("filtered", "q")
		assert.Equal(t, len(commands), 1)
		s.contains(s.do("why q -group f"), commands[0])
		found := s.lines(s.stdoutOf(exit.OK, append(splitInBash(t, commands[0])[1:], "-json")...))
		assert.Assert(t, len(found) == 1 && found[0]["transactionId"] == "t-1", found)
	}
}

func TestAnExportKeepsAFilterThatOnlyTheListFormCanExpress(t *testing.T) {
	t.Parallel()
	source, target := newTestBroker(t), newTestBroker(t)
	source.do(`push q -id t {"a/b":[1]} {"a/b":[2]} {"a/b":[1]}`)
	assert.Equal(t, source.idsFrom(`pop q -group f -mode all -ack -where [["data.a/b","=",[1]]]`), "t-1")
	export := source.do("export")
	source.contains(export, `"kind":"filteredGroup"`)
	target.importLines(export)
	assert.Equal(t, stripTimes(target.do("export")), stripTimes(export))
	assert.Equal(t, target.idsFrom("pop q -group f -n 9"), "t-3")

	unfiltered := newTestBroker(t)
	unfiltered.refused(exit.Empty, "pop q -group f")
	_, stderr := unfiltered.run(exit.Failure, export, "import")
	unfiltered.contains(stderr, "with another filter or without one")
}
