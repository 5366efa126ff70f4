package cli

import (
	"io"
	"strings"
	"testing"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
)

func TestSeekMovesAGroupAndCounts(t *testing.T) {
	s := withBacklog(t)
	for _, c := range [][3]string{
		{"-to 1h", "repeating 1 message and passing over 0", "t-1"},
		{"-partition p -offset 2", "to offset 2, repeating 0 messages and passing over 2", "t-3"},
		{"-to beginning", "repeating 2 messages", "t-1"},
	} {
		s.contains(s.do("group seek g q -yes "+c[0]), c[1])
		s.contains(s.do("group show g q"), c[2])
	}
	for _, flags := range []string{"", "-to end -partition p -offset 1", "-offset 1", "-to 5", "-to start", "-partition p -offset -1"} {
		s.refused(exit.Usage, "group seek g q -yes "+flags)
	}
}

func TestAPauseStopsOneGroup(t *testing.T) {
	s := withBacklog(t)
	s.contains(s.do("group pause g q"), "until you run: queend group resume g q")
	s.refused(exit.Empty, "pop q -group g", "queend why q -group g")
	s.do("pop q -group other -mode all")
	s.contains(s.do("group show g q -state paused"), "t-2")
	s.contains(s.do("group pause g q -for 1h -json"), `"paused":true,"until":"2`)
	s.contains(s.do("group resume g q"), "receives")
	s.contains(s.do("pop q -group g"), "t-2")
}

// meanwhile is an answer that takes so long that something else happens first.
type meanwhile func()

func (m meanwhile) Read(p []byte) (int, error) {
	m()
	return copy(p, "y\n"), nil
}

func TestSkipPassesOverOnlyTheMessageThatWasShown(t *testing.T) {
	s := withBacklog(t)
	answer := meanwhile(func() { s.do("pop q -group g -ack") })
	c := &command.Console{Environ: []string{"QUEEND_URL=" + s.url}, Stdout: io.Discard, Stderr: io.Discard, Stdin: answer, Interactive: true}
	if code := run(c, strings.Fields("group skip g q p")); code != exit.Failure {
		t.Errorf("exit %d", code)
	}
	s.contains(s.do("group skip g q p -dead-letter -yes"), `skipped message "t-3"`)
	s.contains(s.do("dlq list q"), "t-3")
}

func TestGroupShowPagesAndFilters(t *testing.T) {
	s := withBacklog(t)
	var items []any
	for i := range remote.PageSize + 1 {
		items = append(items, map[string]any{"queue": "q", "partition": "many-" + command.Count(i, "x"), "payload": i})
	}
	s.post("/api/v1/push", map[string]any{"items": items})
	if got := s.lines(s.do("group show g q -json -prefix many -sort name -n 5000")); len(got) != remote.PageSize+1 {
		t.Errorf("%d rows", len(got))
	}
	out, said := s.run(exit.OK, "", "group", "show", "g", "q", "-n", "1")
	s.contains(out, "t-2")
	s.contains(said, "stopped after 1 row")
	s.refused(exit.Empty, "group show g q -state leased", "no matching partitions")
	s.refused(exit.Usage, "group show g -state leased", "name a queue")
	s.contains(s.do("group show g"), "CURSORS", "\ng ")
}

func TestLeasesNameTheirWorkerAndCanBeReleased(t *testing.T) {
	s := withBacklog(t)
	s.refused(exit.Empty, "leases", "no leases")
	lease := s.lines(s.do("pop q -group g -worker w1 -json"))[0]["leaseId"].(string)
	s.do("pop q -worker w2")
	if got := s.lines(s.do("leases q -group g -json")); len(got) != 1 || got[0]["worker"] != "w1" || got[0]["leaseId"] != lease {
		t.Errorf("%v", got)
	}
	s.contains(s.do("leases"), "w1", "w2", "127.0.0.1", lease)
	s.contains(s.do("workers q"), "w1", "w2")
	s.contains(s.do("release "+lease), "released 1 partition")
	s.refused(exit.Failure, "release "+lease, "has ended")
	s.refused(exit.Usage, "release w1")
	s.contains(s.do("pop q -group g"), "t-2")
}

func TestAckTakesIdsOrTheOutputOfPop(t *testing.T) {
	s := withBacklog(t)
	popped := s.do("pop q -group g -n 2 -json")
	s.stdoutWithInput(exit.Failure, popped+"{}\n", "ack")
	s.contains(s.do("group show g q"), "t-2")
	s.contains(s.stdoutWithInput(exit.OK, popped, "ack"), "2 acknowledged, 0 rejected")
	s.contains(s.do("group show g q"), "idle")
	s.stdoutWithInput(exit.Empty, "", "ack")
	_, advice := s.run(exit.Failure, "CREATED  PARTITION\n", "ack")
	s.contains(advice, "pop -json")

	s.do("pop q")
	s.refused(exit.Failure, "ack q t-1 -partition p -lease 00000000-0000-4000-8000-000000000000", `"t-1": rejected`)
	s.contains(s.do("ack q t-1 -partition p -status dlq -error bad"), "1 dead letter")
	s.contains(s.do("dlq list q -from 1h"), "t-1", "bad")
	s.refused(exit.Empty, "dlq list q -to 1h")
	for _, line := range []string{"ack q", "ack -group g", "ack q t-2 -status done", "ack q t-2 -delay 1s"} {
		s.refused(exit.Usage, line)
	}
	s.contains(s.atTerminal(exit.Usage, "", "ack"), "pop -json")
}

func TestReplayCorrectsOnePayloadForOneGroup(t *testing.T) {
	s := withBacklog(t)
	s.do("pop q -group done -mode all -n 3 -ack")
	s.do("group skip g q p -dead-letter -yes")
	s.do("group skip g q p -dead-letter -yes")
	s.refused(exit.Failure, "dlq replay q -payload 7", "several dead letters match")
	s.refused(exit.Failure, "dlq replay q -id t-1", "no matching dead letter")
	s.refused(exit.Usage, "dlq replay q -id t-2 -payload {", "not JSON")
	s.stdoutWithInput(exit.Usage, "1\n2\n", "dlq", "replay", "q", "-id", "t-2", "-payload", "-")
	s.contains(s.do("dlq replay q -id t-2 -dry-run"), "1 match")
	file := fileWith(t, t.TempDir()+"/fixed.json", "\ufeff{\r\n  \"eur\": 12\r\n}\r\n")
	s.contains(s.do("dlq replay q -id t-2 -only-group -payload @"+file), "1 replayed")
	s.contains(s.do("dlq replay q -only-group"), "1 replayed")
	s.contains(s.do("pop q -group g -n 5"), `{"eur":12}`, " 3\n")
	s.refused(exit.Empty, "pop q -group done")
}
