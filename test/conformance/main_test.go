package conformance

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"queend/test/harness"
)

// externalURL, if set, is the broker to test instead of one that the suite starts.
var externalURL = strings.TrimRight(os.Getenv("QUEEND_URL"), "/")

// sharedURL is where the broker that most tests share listens.
var sharedURL string

// parallelTests bounds how many tests run at once. Nearly all of them spend
// their time waiting, so it is far above the number of cores.
const parallelTests = 24

func TestMain(m *testing.M) { os.Exit(harness.Run(parallelTests, func() int { return run(m) })) }

// run runs the tests against the external broker or against a shared one that it starts.
func run(m *testing.M) (code int) {
	if flag.Lookup("test.list").Value.String() != "" {
		return m.Run()
	}
	if sharedURL = externalURL; sharedURL != "" {
		return runAndReport(m)
	}
	check := func(what string, err error) bool {
		if err != nil {
			fmt.Printf("conformance: %s: %v\n", what, err)
			code = 1
		}
		return err == nil
	}
	dir, err := os.MkdirTemp("", "queend-conformance-")
	if !check("creating a directory", err) {
		return code
	}
	defer func() { check("removing the directory", os.RemoveAll(dir)) }()
	if !check("building the broker", useEditedProgram(dir)) {
		return code
	}
	settings := []string{"RETENTION_INTERVAL=250", "METRICS_FLUSH_MS=1000", "QUEEN_SQS_ENABLED=true"}
	b := &broker{Broker: harness.New(dir, settings...)}
	if clustered {
		c, err := harness.NewCluster(dir, 3, settings...)
		if err != nil {
			check("preparing the shared cluster", errors.Join(err, c.Close()))
			return code
		}
		b = memberOf(c)
	}
	defer func() { check("the shared broker", b.Close()) }()
	if !check("creating a bucket", b.offloadIfEager(dir)) || !check("starting the shared broker", b.Start()) {
		return code
	}
	sharedURL = b.URL
	if !*throughLoop && !followerOnly && !testing.Short() {
		wait := startLoopRun()
		defer func() { check("through the event loop", wait()) }()
	}
	code = runAndReport(m)
	check("the shared broker", bodiesReleased(&harness.Broker{URL: sharedURL}))
	check("the shared broker", b.readObjectsIfEager())
	if !b.Running() {
		fmt.Printf("the shared broker ended by itself:\n%s\n", b.LogTail(40))
	}
	return code
}

// runAndReport runs the tests, prints the table of rules, and checks that the tests have
// covered every route of the OpenAPI document.
func runAndReport(m *testing.M) int {
	var err error
	if document, err = loadContract(sharedURL); err != nil {
		fmt.Fprintln(os.Stderr, "conformance: /openapi.json:", err)
		return 1
	}
	code := m.Run()
	filtered := flag.Lookup("test.run").Value.String() != ""
	printReport(filtered)
	if document == nil {
		fmt.Println("the broker has no /openapi.json: answers were not held against it")
	} else if left := document.unanswered(); len(left) > 0 && !filtered {
		fmt.Println("no test had these routes of /openapi.json answered:", strings.Join(left, ", "))
		code = 1
	}
	return code
}

// report collects the outcome of every test by rule.
var report struct {
	sync.Mutex
	tests map[string][]outcome // by rule
}

// outcome is how one test of a rule ended.
type outcome struct {
	test   string
	failed bool
}

// rulePrefix finds the rule in the name of a test.
var rulePrefix = regexp.MustCompile(`^Test(([A-Z]+)[0-9]+)_`)

// ruleKinds are the letters of rules, in the order of the report.
var ruleKinds = strings.Fields("R A S F K T X L ST FL W G SQ OS B E J WF")

// record notes the outcome of t under its own rule and those it also covers.
func record(t *testing.T, also ...string) {
	t.Helper()
	m := rulePrefix.FindStringSubmatch(t.Name())
	if m == nil || !slices.Contains(ruleKinds, m[2]) {
		t.Fatalf("test name %q names no rule", t.Name())
	}
	covers(t, append([]string{m[1]}, also...)...)
}

// covers notes the outcome of t under these rules.
func covers(t *testing.T, rules ...string) {
	t.Cleanup(func() {
		report.Lock()
		defer report.Unlock()
		if report.tests == nil {
			report.tests = map[string][]outcome{}
		}
		for _, r := range rules {
			report.tests[r] = append(report.tests[r], outcome{t.Name(), t.Failed()})
		}
	})
}

// ruleSpans are the numbered rules of the specification that must have a test.
var ruleSpans = [][3]any{
	{"R", 1, 12}, {"R", 15, 16}, {"R", 20, 34}, {"R", 40, 46}, {"R", 50, 52}, {"R", 70, 73}, {"R", 78, 78},
	{"R", 80, 83}, {"R", 85, 85}, {"R", 90, 94}, {"R", 100, 103}, {"R", 110, 114}, {"R", 120, 121}, {"A", 1, 10},
	{"K", 1, 24}, {"T", 1, 19}, {"X", 1, 17}, {"L", 1, 12}, {"ST", 1, 58}, {"FL", 8, 8}, {"FL", 10, 18},
	{"FL", 20, 21}, {"FL", 23, 25}, {"FL", 27, 29}, {"FL", 31, 52}, {"W", 1, 14}, {"G", 1, 15},
	{"E", 1, 17}, {"E", 19, 25},
}

// printReport writes one line per rule, and with a filter only those that ran.
func printReport(filtered bool) {
	report.Lock()
	defer report.Unlock()
	if !filtered {
		for _, s := range ruleSpans {
			for n := s[1].(int); n <= s[2].(int); n++ {
				rule := fmt.Sprintf("%s%d", s[0], n)
				if report.tests[rule] == nil {
					fmt.Printf("%-5s NO TEST\n", rule)
				}
			}
		}
	}
	rules := make([]string, 0, len(report.tests))
	for r := range report.tests {
		rules = append(rules, r)
	}
	slices.SortFunc(rules, func(a, b string) int {
		kind := func(rule string) int { return slices.Index(ruleKinds, strings.TrimRight(rule, "0123456789")) }
		return cmp.Or(kind(a)-kind(b), len(a)-len(b), strings.Compare(a, b))
	})
	total, bad := 0, 0
	fmt.Println("rule  result  tests")
	for _, r := range rules {
		verdict, failed := "pass", []string{}
		for _, o := range report.tests[r] {
			total++
			if o.failed {
				verdict, bad = "FAIL", bad+1
				failed = append(failed, o.test)
			}
		}
		fmt.Printf("%-5s %-6s  %d %s\n", r, verdict, len(report.tests[r]), strings.Join(failed, " "))
	}
	fmt.Printf("%d outcomes, %d failed\n", total, bad)
}
