package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

// older makes an export look like one of version 0.3.0, whose messages do not name groups.
func older(export string) string {
	return regexp.MustCompile(`,"(done|groups)":\[[^\]]*\]`).ReplaceAllString(export, "")
}

// through returns the broker behind a proxy, which answers 404 unless pass returns true.
func (s *testBroker) through(pass func(path string) bool) *testBroker {
	return s.throughOr(http.StatusNotFound, func(r *http.Request) bool { return pass(r.URL.Path) })
}

// throughOr is through with another status.
func (s *testBroker) throughOr(status int, pass func(*http.Request) bool) *testBroker {
	target, err := url.Parse(s.url)
	assert.NilError(s, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if pass(r) {
			proxy.ServeHTTP(w, r)
		} else {
			w.WriteHeader(status)
		}
	}))
	s.Cleanup(front.Close)
	return &testBroker{s.T, front.URL, s.broker}
}

// drain completes all that a group gets of q, and returns the payloads.
func (s *testBroker) drain(group string) string {
	var got []string
	for {
		code, out, _ := start(s.T, nil, "pop", "q", "-url", s.url, "-group", group,
			"-mode=all", "-n=99", "-ack", "-json")
		if code != exit.OK {
			assert.Check(s, code == exit.Empty)
			return strings.Join(got, " ")
		}
		for _, m := range s.lines(out) {
			got = append(got, fmt.Sprint(m["data"]))
		}
	}
}

// halfDone returns a broker on which the group g has completed 1 and 2, but not 3 and 4.
func halfDone(t *testing.T, options string) *testBroker {
	s := newTestBroker(t)
	s.do("queue configure q -create -yes " + options)
	s.do("push q -id m 1 2 3 4")
	s.do("pop q -group g -mode all -n 2 -ack")
	return s
}

func TestAWorkerThatPopsBetweenAllRequestsOfAnImportGetsNothingCompleted(t *testing.T) {
	t.Parallel()
	export := halfDone(t, "").do("export")
	for _, text := range []string{export, older(export)} {
		to, got := newTestBroker(t), make(chan string, 100)
		to.through(func(string) bool {
			got <- to.drain("g")
			return true
		}).importLines(text)
		close(got)
		all := ""
		for some := range got {
			all += some
		}
		assert.Equal(t, all+to.drain("g"), "3 4")
	}
}

func TestAnImportKeepsALeaseAndPassesNoMessageOfAProducer(t *testing.T) {
	t.Parallel()
	export, to := halfDone(t, "").do("export"), newTestBroker(t)
	to.do("push q 10")
	reusedID := map[string]any{"queue": "q", "transactionId": "m-1", "payload": 11}
	to.post("/api/v1/push", map[string]any{"items": []any{reusedID}})
	held := to.lines(to.do("pop q -group g -mode all -json"))[0]
	to.importLines(export)
	assert.Equal(t, to.drain("g"), "")
	to.post("/api/v1/ack", held)
	assert.Equal(t, to.drain("g"), "11 3 4")
}

func TestAnImportThatMayNotStoreMessagesChangesNothing(t *testing.T) {
	t.Parallel()
	export, to := halfDone(t, "").do("export"), newTestBroker(t)
	before := to.do("export")
	notAdmin := to.throughOr(http.StatusForbidden, func(r *http.Request) bool {
		return !strings.HasPrefix(r.URL.Path, "/internal/")
	})
	notAdmin.run(exit.Failure, export, "import")
	assert.Equal(t, to.do("export"), before)
}

func TestAnImportCanBeInterruptedAnywhereAndRepeatedWithoutADedupWindow(t *testing.T) {
	t.Parallel()
	from, to := halfDone(t, "dedupWindowSeconds=0"), newTestBroker(t)
	from.do("push q -id m 5 6")
	export, cut := from.do("export"), ""
	for i, line := range strings.SplitAfter(export, "\n")[:7] {
		cut += line
		to.run(exit.Failure, cut, "import")
		to.do(fmt.Sprint("push q ", 10+i))
	}
	to.importLines(export)
	assert.Equal(t, to.drain("g"), "10 11 12 3 13 4 14 5 15 6 16")
	to.importLines(export)
	assert.Equal(t, to.drain("g"), "")
}

func TestASecondExportAddsWhatHasHappenedSinceTheFirst(t *testing.T) {
	t.Parallel()
	from, to := halfDone(t, ""), newTestBroker(t)
	first, said := from.through(func(path string) bool {
		if strings.HasSuffix(path, "/dlq") {
			from.do("push q 5")
		}
		return true
	}).run(exit.OK, "", "export")
	from.contains(said, `queue "q" has changed during the export`)
	to.importLines(first)
	from.do("pop q -group g -ack")
	to.importLines(from.do("export"))
	assert.Equal(t, to.drain("g"), "4 5")
}

func TestAnImportRepeatsNoReplay(t *testing.T) {
	t.Parallel()
	from, to, third := halfDone(t, ""), newTestBroker(t), newTestBroker(t)
	from.do("group skip g q Default -offset 2 -dead-letter -yes")
	export := from.do("export")
	to.importLines(export)
	to.do("dlq replay q -only-group")
	to.importLines(export)
	to.stdoutOf(exit.Empty, "dlq", "list", "q")
	third.importLines(to.do("export"))
	assert.Equal(t, third.drain("g")+", "+third.drain("other"), "4 3, 1 2 3 4")
}

func TestAnImportKeepsPendingTimersAndTheSettingsMadeSinceADeletion(t *testing.T) {
	t.Parallel()
	from, to := halfDone(t, "leaseTime=7 retryLimit=8"), newTestBroker(t)
	to.do("queue configure q -create retryLimit=9")
	to.do("push q 10")
	for i, s := range []*testBroker{from, to} {
		s.do(fmt.Sprint("group flow g -queue q -concurrency ", 20+i))
		s.do(fmt.Sprint("timer schedule q k -delay 1h ", 30+i))
	}
	_, said := to.run(exit.OK, from.do("export"), "import", "-deleted")
	to.contains(said, "keeps its own retryLimit;", "keeps its own flow policy")
	to.contains(to.do("export"), `"leaseTime":7`, `"retryLimit":9`, `"concurrency":21`, `"payload":31`)
	_, said = to.run(exit.OK, from.do("export"), "import")
	to.contains(said, "gets the options of the export", "left out 1 timer")
	to.contains(to.do("export"), `"retryLimit":8`, `"concurrency":20`, `"payload":31`)
	to.run(exit.OK, from.do("export"), "import", "-overwrite")
	to.contains(to.do("export"), `"retryLimit":8`, `"concurrency":20`, `"payload":30`)
}

func TestUndoingADeletionReplacesTheNamespaceAndTaskThatComeFromTheName(t *testing.T) {
	t.Parallel()
	for setSince, want := range map[string]string{
		"retryLimit=9": "shop mail", "namespace=own": "own mail", "task=own": "shop own",
	} {
		s := newTestBroker(t)
		s.do("queue configure a.b.c -create namespace=shop task=mail")
		export := s.do("export")
		s.do("queue delete a.b.c -yes")
		s.do("push a.b.c 1")
		s.do("queue configure a.b.c " + setSince)
		s.run(exit.OK, export, "import", "-deleted")
		q := s.lines(s.do("queue list -json"))[0]
		assert.Equal(t, fmt.Sprint(q["namespace"], " ", q["task"]), want)
	}
}

func TestAnImportDoesNotFireATimerAgain(t *testing.T) {
	t.Parallel()
	const timer = `{"kind":"timer","queue":"q","key":"k","transactionId":"t","payload":1,` +
		`"deliverAt":"2020-01-01T00:00:00Z"}`
	s := newTestBroker(t)
	s.do("queue configure q -create dedupWindowSeconds=0")
	for _, want := range []string{"1", ""} {
		s.run(exit.OK, timer, "import", "-partial")
		assert.NilError(t, s.broker.Maintain())
		assert.Equal(t, s.drain("g"), want)
	}
}

func TestAnImportMakesNoQueueDropOrConflateTheMessagesOfAProducer(t *testing.T) {
	t.Parallel()
	f := func(exported, own, want string, conflation bool) {
		t.Helper()
		export := halfDone(t, exported).do("export")
		to, pass := newAging(t)
		to.do("queue configure q -create -yes " + own)
		group := map[string]any{"name": "g", "conflation": conflation}
		to.post("/internal/import", map[string]any{"queue": "q", "groups": []any{group}})
		to.do("push q 10 11 12")
		pass(100)
		_, said := to.run(exit.Failure, export, "import", "-timeout", "3s") // it waits that long for the group
		to.contains(said, want)
		pass(1)
		got := to.drain("g")
		// The request that was open at the timeout may still arrive after the group has caught up.
		gotNewest := conflation && (got == "12" || got == "12 4")
		assert.Assert(t, strings.HasPrefix(got, "10 11 12") || gotNewest, got)
		to.importLines(export)
		assert.Assert(t, strings.HasSuffix(got+to.drain("g"), "4"))
	}
	f("maxMessages=4 overflow=dropOldest", "", "would now remove pending messages", false)
	f("maxWaitTimeSeconds=60", "", "would now remove pending messages", false)
	f("maxMessages=4 overflow=dropOldest", "maxMessages=4 overflow=dropOldest", "is full", false)
	f("", "", "conflates", true)
}

func TestUndoingAPurgeRestoresOnlyWhatWasRemoved(t *testing.T) {
	t.Parallel()
	s := halfDone(t, "")
	s.do("push q -partition kept 5")
	export := s.do("export")
	assert.Assert(t, !strings.Contains(s.do("export -partition Default"), `"payload":5`))
	assert.Assert(t, !strings.Contains(s.do("export -before 1h"), `"payload"`))
	s.do("queue purge q -partition Default -yes")
	assert.Equal(t, s.drain("g"), "5")
	_, said := s.run(exit.OK, export, "import")
	s.contains(said, "left out 4 messages", "-purged")
	for _, want := range []string{"3 4", ""} {
		s.run(exit.OK, export, "import", "-purged")
		assert.Equal(t, s.drain("g"), want)
	}
}

func TestUndoingAPurgeFindsItsCopiesAmongManyMessagesWithOneID(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure -create q dedupWindowSeconds=0")
	for range 70 {
		s.do("push q -id x 1")
	}
	export := s.do("export")
	undo := func() string {
		out, said := s.run(exit.OK, export, "import", "-purged")
		return out + said
	}
	s.do("queue purge q -yes")
	s.contains(undo(), " 70 messages queued")
	s.contains(undo(), " 0 messages queued")
	s.do("queue purge q -yes")
	s.contains(undo(), "left out 70 messages", "the later purge")
}

func TestUndoingADeletionBringsBackFiltersAndPauses(t *testing.T) {
	t.Parallel()
	s := halfDone(t, "")
	s.do("pop q -group omits -mode all -where data!=3 -ack")
	s.do("pop q -group changes -mode all -where data!=3 -ack")
	s.do("group pause g q")
	export := s.do("export")
	s.do("queue delete q -yes")
	s.do("push q 10")
	assert.Equal(t, s.drain("omits"), "10")
	s.do("pop q -group changes -mode all -where data!=4 -ack")
	_, said := s.run(exit.OK, export, "import", "-deleted")
	s.contains(said, `group "g" is paused`)
	assert.Equal(t, s.drain("omits"), "2 4")
	assert.Equal(t, s.drain("changes"), "2 3")
	assert.Equal(t, s.drain("g"), "")
	s.do("group resume g q")
	s.run(exit.OK, export, "import", "-deleted")
	assert.Equal(t, s.drain("g"), "10 3 4")
}

func TestUndoingADeletionRefusesAFilterForAGroupThatNowConflates(t *testing.T) {
	t.Parallel()
	s := halfDone(t, "")
	s.do("pop q -group f -mode all -where data!=3 -ack")
	export := s.do("export")
	s.do("queue delete q -yes")
	s.do("push q 10")
	group := map[string]any{"name": "f", "conflation": true}
	s.post("/internal/import", map[string]any{"queue": "q", "groups": []any{group}})
	_, said := s.run(exit.Failure, export, "import", "-deleted")
	s.contains(said, "with another filter or without one")
}

func TestUndoingADeletionGivesAGroupWhatItHasMissedSince(t *testing.T) {
	t.Parallel()
	s := halfDone(t, "")
	s.do("timer schedule q cancelled -delay 1h 0")
	export := s.do("export")
	s.do("queue delete q -yes")
	s.do("timer cancel q cancelled -yes")
	s.do("push q 10")
	s.stdoutOf(exit.Empty, "pop", "q", "-group", "g", "-mode", "new")
	s.do("push q 11")
	for _, want := range []string{"11 3 4 10", ""} {
		s.run(exit.OK, export, "import", "-deleted")
		assert.Equal(t, s.drain("g"), want)
	}
	assert.Equal(t, s.drain("other"), "10 11 1 2 3 4")
	s.stdoutOf(exit.Empty, "timer", "list", "q")
}

func TestUndoingADeletionRepeatsNothingThatASeekHasBroughtBack(t *testing.T) {
	t.Parallel()
	for seek, want := range map[string]string{
		"-to beginning": "10 11, 3 4", "-to 1h": "10 11, 3 4", "-to end": ", 3 4 10 11",
		"-partition Default -offset 1": "11, 3 4 10", "-partition Default -to end": ", 3 4 10 11",
	} {
		s := halfDone(t, "")
		export := s.do("export")
		s.do("group seek g q -yes -to beginning")
		s.do("queue delete q -yes")
		s.do("push q 10 11")
		s.stdoutOf(exit.Empty, "pop", "q", "-group", "g", "-mode", "new")
		s.do("group seek g q -yes " + seek)
		sought := s.drain("g")
		s.run(exit.OK, export, "import", "-deleted")
		assert.Equal(t, sought+", "+s.drain("g"), want, seek)
	}
}

func TestUndoingADeletionLeavesTheGroupsOfOtherQueuesAlone(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("push q 1")
	s.stdoutOf(exit.Empty, "pop", "q", "-group", "g", "-mode", "new")
	s.run(exit.OK, s.do("export"), "import", "-deleted")
	assert.Equal(t, s.drain("g"), "")
}

func TestAMessageKeepsItsFirstIDThroughImportsAndAReplay(t *testing.T) {
	t.Parallel()
	from, second, third := halfDone(t, ""), newTestBroker(t), newTestBroker(t)
	first := from.lines(from.do("pop q -group other -mode all -n 4 -json"))
	from.do("group skip g q Default -offset 2 -dead-letter -yes")
	second.importLines(from.do("export"))
	third.importLines(second.do("export"))
	third.do("dlq replay q")
	got := third.lines(third.do("pop q -group g -n 2 -json"))
	assert.Equal(t, got[0]["originalId"], first[3]["id"])
	assert.Equal(t, got[1]["originalId"], first[2]["id"])
}

func TestUndoingADeletionRunsARepeatedJobOnce(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t)
	s.do("queue configure q -create delivery=parallel")
	s.do("push q -id before 1")
	export := s.do("export")
	s.do("queue delete q -yes")
	for range 2 {
		s.do("push q -id before 1")
		s.do("push q -id between 2")
		s.run(exit.OK, export, "import", "-deleted")
	}
	assert.Equal(t, s.drain("g"), "1 2")
}

func TestAnImportKeepsAnIDThatWasUsedInAPoolAndInItsNumberedPartition(t *testing.T) {
	t.Parallel()
	from, to := newTestBroker(t), newTestBroker(t)
	from.do("push q -id a 1")
	from.do("push q -id a -partition ~0 1")
	for range 2 {
		to.importLines(from.do("export"))
	}
	assert.Equal(t, to.drain("g"), "1 1")
}

func TestUndoingADeletionSaysWhatWasStoredAsPlaintext(t *testing.T) {
	t.Parallel()
	s := newKeyed(t, t.TempDir(), 1)
	s.do("queue configure q -create encryptionEnabled=true")
	s.do("push q 1 2")
	export := s.do("export")
	s.do("queue delete q -yes")
	s.do("queue configure q -create encryptionEnabled=false")
	s.do("push q 5 6")
	_, said := s.run(exit.OK, export, "import", "-deleted")
	s.contains(said, `queue "q" has stored 2 messages without encryption`)
}
