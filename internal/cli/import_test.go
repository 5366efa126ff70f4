package cli

import (
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/state"
)

// unmarked makes an export look like one of a version that wrote no marks.
func unmarked(export string) string {
	return regexp.MustCompile(`,"(first|last)":true|,"lines":\d+`).ReplaceAllString(older(export), "")
}

// twoGroups returns an export of five messages, which the group fast has
// consumed and the group slow has not, in a queue that removes consumed ones.
func twoGroups(t *testing.T) string {
	t.Helper()
	s := newTestBroker(t)
	s.post("/api/v1/configure", map[string]any{
		"queue": "q", "options": map[string]any{"retentionEnabled": true, "completedRetentionSeconds": 60, "maxWaitTimeSeconds": 600},
	})
	s.stdoutOf(exit.Empty, "pop", "-group", "slow", "-mode", "all", "q")
	s.stdoutOf(exit.OK, "push", "-id", "m", "q", "1", "2", "3", "4", `"größe"`)
	s.stdoutOf(exit.OK, "pop", "-group", "fast", "-mode", "all", "-n", "5", "-ack", "q")
	s.stdoutOf(exit.OK, "pop", "-group", "slow", "q")
	return s.stdoutOf(exit.OK, "export")
}

func TestImportReadsFilesAsProgramsSaveThem(t *testing.T) {
	export := twoGroups(t)
	s := newTestBroker(t)
	for name, text := range savedForms(t, export) {
		s.stdoutWithInput(exit.OK, text, "import")
		if got := stripTimes(s.stdoutOf(exit.OK, "export")); got != stripTimes(export) {
			t.Errorf("%s: %s", name, firstDifference(stripTimes(export), got))
		}
		if _, err := s.client().Call(t.Context(), http.MethodDelete, "/api/v1/resources/queues/q", nil, nil); err != nil {
			t.Fatal(err)
		}
	}
	for text, want := range map[string]string{
		"\n\r\n{\"n\":1}\n": `line 3: not a line of an export`, "\n" + `{"kind":"message","queue":"q"}`: "line 2: the message has no payload",
	} {
		_, said := s.run(exit.Failure, text, "import")
		s.contains(said, want)
	}
}

func TestImportNamesOnceAnOptionThatTheBrokerLacks(t *testing.T) {
	const export = `{"kind":"queue","queue":"a","options":{"ofALaterVersion":1}}
{"kind":"queue","queue":"b","options":{"ofALaterVersion":2}}`
	_, notes := newTestBroker(t).run(exit.OK, export, "import", "-partial")
	if want := `the broker has no option "ofALaterVersion"`; strings.Count(notes, want) != 1 {
		t.Errorf("want %q once in %q", want, notes)
	}
}

func TestACutExportIsNoticed(t *testing.T) {
	export, s := twoGroups(t), newTestBroker(t)
	for at := range len(export) - 1 {
		if at == 0 || export[at-1] == '\n' || at%97 == 0 {
			s.stdoutWithInput(exit.Failure, export[:at], "import")
		}
	}
	first, rest, _ := strings.Cut(export, "\n")
	_, afterSecond, _ := strings.Cut(rest, "\n")
	for text, want := range map[string]string{
		first: "cut off after line 1", rest: "first line is missing", first + "\n" + export: "line 2: another export",
		first + "\n" + afterSecond: "lacks 1 of its lines", first + "\n" + afterSecond + export: "lacks 1 of its lines",
	} {
		_, said := s.run(exit.Failure, text, "import")
		s.contains(said, want)
		s.stdoutWithInput(exit.OK, text, "import", "-partial")
	}
	if _, said := s.run(exit.OK, export+export+newTestBroker(t).stdoutOf(exit.OK, "export"), "import"); said != "" {
		t.Errorf("whole exports: %s", said)
	}
	_, said := s.run(exit.OK, unmarked(export), "import")
	s.contains(said, "not known whether it is complete")
}

// newAging returns a broker, and a function that lets time pass and retention run.
func newAging(t *testing.T) (s *testBroker, pass func(seconds int64)) {
	t.Helper()
	var ahead atomic.Int64
	clock := newClock()
	s = newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() + ahead.Load() }}, api.Config{})
	return s, func(seconds int64) {
		ahead.Add(seconds * state.Second)
		if err := s.broker.Maintain(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnInterruptedImportLosesNothingToRetention(t *testing.T) {
	export := twoGroups(t)
	cut := export[:strings.LastIndex(export, `{"kind":"group"`)]
	s, pass := newAging(t)
	_, said := s.run(exit.Failure, cut, "import")
	s.contains(said, "retention stays off")
	pass(120)
	s.stdoutWithInput(exit.OK, export, "import")
	pass(120)
	if got := s.lines(s.stdoutOf(exit.OK, "pop", "-json", "-group", "slow", "-n", "9", "-ack", "q")); len(got) != 5 {
		t.Errorf("the slow group gets %v", got)
	}
	s.contains(s.stdoutOf(exit.OK, "export"), `"retentionEnabled":true`, `"maxWaitTimeSeconds":600`)

	s, pass = newAging(t)
	s.stdoutWithInput(exit.Failure, cut, "import")
	pass(1200)
	s.contains(s.payloads("q"), "1 2 3 4 ")

	// Without marks the cut goes unnoticed, so the loss is reported afterwards.
	s, pass = newAging(t)
	s.stdoutWithInput(exit.OK, unmarked(cut), "import")
	pass(120)
	_, said = s.run(exit.Failure, unmarked(export), "import")
	s.contains(said, "groups miss 5 messages")
}

func TestExportCoversATenantOrSaysThatItDoesNot(t *testing.T) {
	const tenant = "11111111-1111-4111-8111-111111111111"
	from := newTestBrokerWith(t, engine.Config{Now: newClock()}, api.Config{Tenancy: true})
	from.stdoutOf(exit.OK, "push", "-tenant", tenant, "theirs", "1")
	out, said := from.run(exit.OK, "", "export")
	from.contains(said, "only the default tenant was exported")
	export := from.stdoutOf(exit.OK, "export", "-tenant", tenant)
	if strings.Contains(out, "theirs") || !strings.Contains(export, "theirs") {
		t.Errorf("default tenant: %s\ntenant: %s", out, export)
	}
	plain := newTestBroker(t)
	_, said = plain.run(exit.Failure, export, "import", "-tenant", tenant)
	plain.contains(said, "does not separate tenants")
	plain.stdoutOf(exit.Usage, "queues", "-tenant", "")
	if said := plain.stderrOf(exit.OK, "export"); strings.Contains(said, "tenant") {
		t.Errorf("without tenants: %s", said)
	}
}

func TestRetentionStaysOffWhenAMessageWasNotStored(t *testing.T) {
	export := strings.Replace(twoGroups(t), "größe", strings.Repeat("x", 8<<10), 1)
	s := newTestBrokerWith(t, engine.Config{Now: newClock(), EntryMaxBytes: 4 << 10}, api.Config{})
	_, said := s.run(exit.Failure, export, "import")
	s.contains(said, "not stored", "retention stays off")
	s.contains(s.stdoutOf(exit.OK, "export"), `"retentionEnabled":false`)
}

func TestImportDoesNotCountConsumedMessagesTowardsALimit(t *testing.T) {
	from, to := newTestBroker(t), newTestBroker(t)
	from.stdoutOf(exit.OK, "push", "-partition", "waiting", "q", `"live"`)
	from.stdoutOf(exit.OK, "push", "-partition", "zdone", "q", "1", "2", "3")
	from.stdoutOf(exit.OK, "pop", "-partition", "zdone", "-n", "3", "-ack", "q")
	from.post("/api/v1/configure", map[string]any{"queue": "q", "options": map[string]any{"maxMessages": 2, "overflow": "dropOldest"}})
	export := from.stdoutOf(exit.OK, "export")
	to.stdoutWithInput(exit.OK, export, "import")
	if got := stripTimes(to.stdoutOf(exit.OK, "export")); got != stripTimes(export) {
		t.Error(firstDifference(stripTimes(export), got))
	}
}

func TestAnImportTakesHeadersThatEscapesWouldMakeTooLarge(t *testing.T) {
	t.Parallel()
	s, headers := newTestBroker(t), `"headers":{"a":"\\u2028`+strings.Repeat("\u2028\u2029", 2700)+`"}`
	s.run(exit.OK, `{"kind":"message","queue":"q","payload":1,`+headers+`}`, "import")
	s.contains(s.do("export"), headers)
}

func TestEverythingWithHeadersAtTheirLimitCanBeImported(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"\u2028", "\u2029", "<&>", `\b/`, "\x7fé"} {
		from, to := newTestBroker(t), newTestBroker(t)
		item := `{"queue":"q","payload":1,"headers":{"abc":"` + strings.Repeat(text, 5458) + `"}`
		body := strings.NewReader(`{"items":[` + item + `},` + item + `,"delayMs":3600000}]}`)
		res, err := http.Post(from.url+"/api/v1/push", "application/json", body)
		assert.NilError(t, err)
		assert.NilError(t, res.Body.Close())
		from.do("pop q -group g -mode all")
		from.do("group skip g q Default -dead-letter -yes")
		for _, s := range []*testBroker{to, newTestBroker(t)} {
			out, _ := s.run(exit.OK, from.do("export"), "import")
			s.contains(out, "1 message queued", "1 dead letter", "1 timer")
			from = s
		}
	}
}
