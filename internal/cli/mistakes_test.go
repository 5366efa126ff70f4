package cli

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/engine"
)

func TestAMistakeIsAnsweredWithTheNextStep(t *testing.T) {
	s := withBacklog(t)
	for line, want := range map[string]string{
		"queue delte q":                 `did you mean "delete"?`,
		"queue conf q":                  `did you mean "configure"?`,
		"queue configure q leasetime=5": `did you mean "leaseTime"?`,
		"queue configure q retrylimt=5": `did you mean "retryLimit"?`,
		"queue purge q -dryrun":         `not defined: -dryrun; did you mean "-dry-run"?`,
		"why q -grup g":                 `not defined: -grup; did you mean "-group"?`,
		"why -grup g q":                 `not defined: -grup; did you mean "-group"?`,
		"-url " + s.url + " queues":     "flags follow the command, as in: queend queues -url",
		"queue -json show q":            "flags follow the command, as in: queend queue show -json",
		"dlq replay q -yes":             "replay does not ask",
		"dlq purge q -dry-run -yes":     "either -dry-run or -yes",
		"pop q -lease soon":             "seconds or a span",
		"pop q -lease 1500ms":           "seconds or a span",
	} {
		out, said := s.run(exit.Usage, "", strings.Fields(line)...)
		if s.contains(said, want); out != "" {
			t.Errorf("%s prints %q", line, out)
		}
	}
	for _, line := range []string{"queue stats", "dlq orders", "group stop g q", "queue merge q", "queue de q"} {
		if said := s.stderrOf(exit.Usage, strings.Fields(line)...); strings.Contains(said, "did you mean") || !strings.Contains(said, "usage: ") {
			t.Errorf("%s: %s", line, said)
		}
	}
	s.refused(exit.Failure, "group pause q g", "the group comes before the queue")
	s.refused(exit.Failure, "leases -group typo", `group "typo"`)
	s.refused(exit.Failure, "workers -group typo", `group "typo"`)
	s.contains(s.do("group seek g q -to 2199-01-01 -dry-run"), "to the end (2199-01-01T00:00:00Z is in the future)")
	s.contains(s.do("dlq purge q -dry-run"), "0 would be deleted\n")
	s.do("pop q -group g -lease 2h")
	s.contains(s.do("leases q"), " 1h59m ")
}

func TestAFailureToConnectNamesTheSetting(t *testing.T) {
	s := &testBroker{T: t}
	strict := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	s.url = strict.URL
	s.refused(exit.Failure, "queues", "QUEEND_TOKEN")
	strict.Close()
	if advice := remote.NextStep(fmt.Errorf("get: %w", &net.OpError{Op: "dial"})); !strings.Contains(advice, "-url or QUEEND_URL") {
		t.Error(advice)
	}
}

func TestAMissingRoutePointsToTheVersionOfTheBroker(t *testing.T) {
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":"Not Found","code":"no_such_route"}`, http.StatusNotFound)
	}))
	defer older.Close()
	s := &testBroker{T: t, url: older.URL}
	const advice = "the broker may be older than this command"
	s.refused(exit.Failure, "spool list", advice)
	s.refused(exit.Failure, "queue show q", advice)
	_, said := s.run(exit.Failure, `{"kind":"queue","queue":"q"}`, "import", "-partial")
	s.contains(said, advice)
	if said := s.stderrOf(exit.Failure, "forward", "q", "-to", older.URL); strings.Contains(said, "posting the messages") {
		t.Errorf("forward has started without the options of the queue:\n%s", said)
	}
}

func TestAMissingRouteIsNotTakenForAMissingGroup(t *testing.T) {
	s := newTestBroker(t)
	s.do("push q 1")
	s.do("pop q -group known -mode all")
	current, err := url.Parse(s.url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(current)
	lacking := regexp.MustCompile(`/(flow|diagnosis|purge)$`)
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if lacking.MatchString(r.URL.Path) {
			r.URL.Path, r.URL.RawPath = "/api/v1/unknown", ""
		}
		proxy.ServeHTTP(w, r)
	}))
	defer older.Close()
	s.url = older.URL
	s.refused(exit.Failure, "group flow g q -rate 3", "no_such_route")
	s.refused(exit.Failure, "why q", "no_such_route")
	s.refused(exit.Failure, "queue purge missing -yes", "no_such_route")
}

func TestACommandFailsIfItCannotReadTheBacklog(t *testing.T) {
	s := newTestBroker(t)
	s.do("push unread 1")
	s.do("push q 1")
	s.do("pop q -group g -mode all")
	failing := s.throughOr(http.StatusInternalServerError, func(r *http.Request) bool {
		return r.URL.Path != "/api/v1/backlog"
	})
	for _, line := range []string{"queue show unread -json", "why unread", "groups"} {
		failing.refused(exit.Failure, line, "500")
	}

	deleting := s.through(func(path string) bool {
		if path == "/api/v1/backlog" {
			s.do("queue delete q -yes")
		}
		return true
	})
	s.contains(deleting.do("groups"), "GROUP") // a queue that is deleted meanwhile is no failure
}

func TestACommaInAQueuePatternGetsAWarning(t *testing.T) {
	code, _, said := start(t, []string{"JWT_SECRET=sesame"}, "token", "create", "-role", "admin", "-queue", "a,b")
	if code != exit.OK || !strings.Contains(said, "repeat -queue") {
		t.Errorf("exit %d, %q", code, said)
	}
}

func TestQueueShowListsTheOptionsThatWork(t *testing.T) {
	shown := strings.Join(strings.Fields(withBacklog(t).do("queue show q")), " ")
	for text, want := range map[string]bool{
		"maxMessages not set": true, "overflow reject": true, "dlqAfterMaxRetries true": true, " ttl ": false, "retryDelay": false, "maxSize": false,
	} {
		if strings.Contains(shown, text) != want {
			t.Errorf("%q in %s", text, shown)
		}
	}
}

func TestListingsShowWhatNeedsAttention(t *testing.T) {
	var ahead atomic.Int64
	clock := newClock()
	s := newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() + ahead.Load() }}, api.Config{})
	s.refused(exit.OK, "why", "no backlog needs attention")
	s.do("push a 1 2")
	s.do("push q 1 2")
	s.do("push unread 1")
	for i := range remote.ListedGroups {
		s.do(fmt.Sprint("pop a -mode all -n 2 -ack -group done", i))
	}
	s.do("pop a -mode all -ack -group held")
	s.do("group pause held a")
	s.do("pop q -mode all -ack -group left")
	ahead.Add(time.Minute.Microseconds())

	var got []string
	for _, row := range s.lines(s.do("why -json")) {
		got = append(got, fmt.Sprint(row["queue"], "/", row["consumerGroup"], "/", row["status"]))
	}
	if want := "q/left/no_worker a/held/paused unread//no_group"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %s", got, want)
	}
	s.refused(exit.OK, "why", "queend why q")
	s.refused(exit.Usage, "why -group held", "name a queue")
	for _, line := range []string{"groups", "queue show a", "group show held"} {
		if out := s.do(line); !strings.Contains(out, " paused\n") || strings.Contains(out, " -\n") {
			t.Errorf("%s:\n%s", line, out)
		}
	}
}

func TestWhyOffersToDeleteOnlyAGroupThatNeverConsumed(t *testing.T) {
	var ahead atomic.Int64
	clock := newClock()
	s := newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() + ahead.Load() }}, api.Config{})
	s.do("push q 1 2")
	s.do("pop q -group billing -mode all -ack")
	ahead.Add(time.Minute.Microseconds())
	s.refused(exit.Empty, "pop q -group biling")
	s.contains(s.do("why q -group biling"), "seek biling q", "queend group delete biling q\n")
	s.do("push q 3")
	ahead.Add(time.Hour.Microseconds())
	if out := s.do("why q"); strings.Count(out, "No worker is polling") != 2 || strings.Count(out, "group delete") != 1 {
		t.Error(out)
	}
}

func TestWhyDoesNotOfferToDeleteTheDefaultGroup(t *testing.T) {
	var ahead atomic.Int64
	clock := newClock()
	s := newTestBrokerWith(t, engine.Config{Now: func() int64 { return clock() + ahead.Load() }}, api.Config{})
	s.do("queue configure q -create leaseTime=30")
	s.refused(exit.Empty, "pop q")
	s.do("push q 1")
	ahead.Add(time.Hour.Microseconds())
	if out := s.do("why q"); !strings.Contains(out, "No worker is polling") || strings.Contains(out, "group delete") {
		t.Error(out)
	}
}

func TestWhyExplainsAFullQueue(t *testing.T) {
	s := withBacklog(t)
	s.do("queue configure q maxMessages=2")
	s.contains(s.do("why q"), "problem: The queue is full", "queend queue configure q maxMessages=4\n")
	s.do("queue configure unread -create maxMessages=1")
	s.do("push unread 1")
	s.contains(s.do("why unread"), "The queue is full")
}
