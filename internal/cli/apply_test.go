package cli

import (
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/cli/exit"
)

const (
	sampleSetup = "remote/testdata/queues.yaml"
	noDrift     = "nothing to change\n"
	emptySetup  = "queues: {}\n"
)

// apply applies the text of a file, and returns both outputs.
func (s *testBroker) apply(code int, file string, flags ...string) string {
	s.Helper()
	stdout, stderr := s.run(code, file, append([]string{"apply", "-"}, flags...)...)
	return stdout + stderr
}

func TestApplyMakesTheBrokerMatchOnce(t *testing.T) {
	s := newTestBroker(t)
	planned := s.stdoutOf(exit.Drift, "apply", "-dry-run", "-yes", sampleSetup)
	assert.Equal(t, s.do("apply -print"), emptySetup)
	assert.Equal(t, s.do("apply "+sampleSetup), strings.ReplaceAll(planned, "would create", "created"))
	s.contains(s.do("timer show emails daily"), `{"user":12345678901234567890123,"price":1.10,`, "Europe/Rome")
	s.contains(s.do("group keys mailer emails"), "acme", "weight 3")
	before := s.do("audit -json") + s.do("timer list emails -json")
	assert.Equal(t, s.do("apply "+sampleSetup), noDrift)
	assert.Equal(t, s.do("apply -dry-run "+sampleSetup), noDrift)
	assert.Equal(t, s.do("audit -json")+s.do("timer list emails -json"), before)
}

func TestAPrintedSetupReproducesTheBroker(t *testing.T) {
	s := newTestBroker(t)
	s.do("apply " + sampleSetup)
	const odd = "a.b\u202e: #"
	s.stdoutOf(exit.OK, "push", odd, "1")
	s.stdoutOf(exit.OK, "pop", odd, "-group", "null", "-mode", "all")
	s.stdoutOf(exit.Empty, "pop", odd, "-group", "g", "-where", `[{"field":"data.a b","op":"=","value":{"c":1}}]`)
	s.stdoutOf(exit.OK, "timer", "schedule", odd, "twice", `{"a":1,"a":2}`, "-cron", "@daily")
	s.stdoutOf(exit.OK, "timer", "schedule", odd, "spaced", `{ "b": "\u00e9", "a": 1.0 }`, "-cron", "@daily",
		"-header", "h=\x1b[2J")
	s.do("timer schedule orders once 1 -delay 1h")
	s.stdoutOf(exit.OK, "timer", "schedule", odd, "string", `"[1]"`, "-cron", "@daily")
	s.apply(exit.OK, s.do("apply -print")) // claims those timers
	for _, line := range []string{"apply -print", "apply -print -json"} {
		printed := s.do(line)
		assert.Assert(t, !strings.ContainsAny(printed, "\x1b\u202e") && !strings.Contains(printed, "once"), printed)
		assert.Equal(t, s.apply(exit.OK, printed, "-dry-run"), noDrift)
		empty := newTestBroker(t)
		assert.Assert(t, !strings.ContainsAny(empty.apply(exit.OK, printed), "\x1b\u202e"))
		assert.Equal(t, empty.do("apply -print"), s.do("apply -print"))
		assert.Equal(t, empty.do("apply -dry-run "+sampleSetup), noDrift)
	}
}

func cronTimers(keys ...string) string {
	file := "queues:\n  q:\n    timers:\n"
	for _, key := range keys {
		file += "      " + key + ": {cron: '@daily', payload: 1}\n"
	}
	return file
}

func (s *testBroker) wantTimers(queue string, want ...string) {
	s.Helper()
	var keys []string
	for _, line := range s.lines(s.do("timer list -json " + queue)) {
		keys = append(keys, line["timerKey"].(string))
	}
	assert.DeepEqual(s, keys, want)
}

func TestApplyNamesTheTimersThatItsFileOmitsAndPrunesOnlyItsOwn(t *testing.T) {
	s := newTestBroker(t)
	s.apply(exit.OK, cronTimers("old", "taken")+"  other: {timers: {far: {cron: '@daily', payload: 1}}}")
	s.do("timer schedule q taken 1 -cron @daily")
	s.do("timer schedule q copied 1 -cron @daily -header queen:applied=q/old")
	s.do("timer schedule q once 1 -delay 1h")
	renamed := cronTimers("new")
	s.contains(s.apply(exit.Drift, renamed, "-dry-run"), `omits: "old"; add -prune`)
	s.contains(s.apply(exit.OK, renamed), `omits: "old"; add -prune`, `omits: "copied", "taken"`, `omits: "far"`)
	s.contains(s.apply(exit.OK, renamed, "-dry-run"), `omits: "old"; add -prune`)
	s.contains(s.apply(exit.Drift, renamed, "-dry-run", "-prune"), `would remove timer "old" of queue "q"`)
	s.wantTimers("q", "copied", "new", "old", "once", "taken")
	s.contains(s.apply(exit.OK, renamed, "-prune"), `removed timer "old" of queue "q"`)
	s.wantTimers("q", "copied", "new", "once", "taken")
	s.wantTimers("other", "far")
	s.apply(exit.OK, cronTimers(), "-prune")
	s.wantTimers("q", "copied", "once", "taken")
}

func TestApplyClaimsATimerThatAlreadyMatches(t *testing.T) {
	s := newTestBroker(t)
	s.do("queue configure q -create")
	s.do("timer schedule q t 1 -cron @daily")
	s.do("timer schedule q once 1 -delay 1h")
	assert.Equal(t, s.apply(exit.OK, cronTimers("t"), "-dry-run"), "would claim timer \"t\" of queue \"q\"\n")
	s.contains(s.apply(exit.OK, cronTimers("t")), "claimed timer")
	assert.Equal(t, s.apply(exit.OK, cronTimers("t")), noDrift)
	s.apply(exit.OK, cronTimers(), "-prune")
	s.wantTimers("q", "once")
}

func TestApplyChangesOnlyWhatTheFileNames(t *testing.T) {
	s := newTestBroker(t)
	s.do("apply " + sampleSetup)
	before := s.do("apply -print")
	s.contains(s.apply(exit.OK, "queues: {emails: {groups: {mailer: }}, orders: }"), noDrift)
	const changed = `queues:
  emails:
    options: {leaseTime: null, namespace: null}
    groups: {mailer: {where: data.n = 1, flow: {keySeparator: /, overrides: {acme: {weight: 4}}}}}
    timers: {daily: {cron: "@weekly", payload: 1}}`
	s.contains(s.apply(exit.OK, changed), "leaseTime from 120 to 300", "to data.n = 1", "concurrency from 20 to none",
		"weight from 3 to 4", `cron from "0 9 * * MON-FRI" to "@weekly"`)
	s.contains(s.apply(exit.OK, changed), noDrift)
	assert.Equal(t, len(s.lines(s.stdoutOf(exit.Drift, "apply", "-json", "-dry-run", sampleSetup))), 5)
	s.do("apply " + sampleSetup)
	assert.Equal(t, s.do("apply -print"), before)
}

func TestALateMistakeInASetupChangesNothing(t *testing.T) {
	s := newTestBroker(t)
	s.do("push z 1")
	s.do("pop z -group plain -mode all")
	before := s.do("apply -print")
	f := func(code int, last, want string) {
		t.Helper()
		s.contains(s.apply(code, "queues:\n  a: {groups: {g: }}\n  "+last, "-yes"), "line 3: ", want)
		assert.Equal(t, s.do("apply -print"), before)
	}
	tooLong := "{groups: {g: {where: " + strings.Repeat("data.a = 1 and ", 20) + "data exists}}}"
	f(exit.Usage, "z: {timers: {t: {cron: '@daily', timeZone: Mars, payload: 1}}}", "Mars")
	f(exit.Failure, "z: {groups: {plain: {where: data exists}}}", "exists without a filter")
	f(exit.Failure, "z: {groups: {plain: {conflation: true}}}", "cannot be changed")
	f(exit.Failure, "z: {preset: jobs, groups: {g: {conflation: true}}}", "needs an order")
	f(exit.Failure, "z: {timers: {t: {cron: '@daily', priority: 3, payload: 1}}}", "the queue option priorities")
	f(exit.Failure, "z.fifo: {options: {delivery: parallel}}", ".fifo")
	f(exit.Failure, "z: "+tooLong, "invalid filter")
	f(exit.Failure, "unknown: "+tooLong, "invalid filter")
}

func TestApplyLeavesABacklogAlone(t *testing.T) {
	s := newTestBroker(t)
	s.do("push q -id m 1 2 3")
	s.do("pop q -group old -mode all -n 1 -ack")
	s.apply(exit.OK, "queues: {q: {groups: {old: {start: new}, all: , some: {where: data > 2}, late: {start: new}}}}")
	s.do("push q -id n 4")
	for group, want := range map[string]int{"old": 3, "all": 4, "some": 2, "late": 1} {
		assert.Equal(t, len(s.lines(s.do("pop q -json -n 9 -group "+group))), want, group)
	}
}

func TestApplyAsksBeforeItRemovesMessages(t *testing.T) {
	s := newTestBroker(t)
	s.do("push q 1 2")
	s.do("timer schedule q t 1 -delay 1h")
	f := func(queue, want string) {
		t.Helper()
		before := s.do("apply -print")
		file := "queues: {a: , q: " + queue + "}"
		s.contains(s.apply(exit.Usage, file), want, "add -yes")
		assert.Equal(t, s.do("apply -print"), before)
		s.apply(exit.OK, file, "-yes")
		s.contains(s.apply(exit.OK, file), noDrift)
	}
	f("{options: {retentionEnabled: true, completedRetentionSeconds: 2h}}", "removes consumed messages older than 7200")
	f("{groups: {g: {start: new}}}", "may remove earlier messages")
	f(`{groups: {f: {where: "data.a = 1"}}}`, "may remove earlier messages")
	f(`{groups: {f: {where: "data.a = 2"}}}`, "skips the waiting messages")
	f("{options: {retentionEnabled: false}, groups: {late: {start: new}}}", "may remove earlier messages")
	f("{options: {maxMessages: 5, overflow: dropOldest}}", "removes the oldest messages")
	f("{groups: {h: }}", "removes the oldest messages")
	f("{timers: {t: {cron: '@daily', payload: 1}}}", "removes its message")
	f("{options: {resultRetentionSeconds: 1h}}", "removes results of jobs older than 3600 s")
}

func TestOnlyAShorterRetentionOfResultsNeedsConsent(t *testing.T) {
	s := newTestBroker(t)
	s.do("queue configure q -create")
	s.do("queue configure q resultRetentionSeconds=1d")
	s.do("queue configure q resultRetentionSeconds=2d")
	s.contains(s.stderrOf(exit.Usage, "queue", "configure", "q", "-reset", "resultRetentionSeconds"),
		"removes results of jobs older than 86400 s", "add -yes")
	s.do("queue configure q resultRetentionSeconds=1h -yes")
	s.do("queue configure q -reset resultRetentionSeconds")
}

func TestOverridesAloneKeepTheFlowPolicy(t *testing.T) {
	s := newTestBroker(t)
	flow := func(text string) string { return "queues: {q: {groups: {g: {flow: " + text + "}}}}" }
	s.contains(s.apply(exit.OK, flow("{overrides: {a: {weight: 2}}}")), "created flow policy", "created override")
	printed := s.do("apply -print")
	s.apply(exit.OK, flow("{concurrency: 1}"))
	s.contains(s.apply(exit.OK, printed), "concurrency from 1 to none")
	s.apply(exit.OK, flow("{keySeparator: /, concurrency: 4}"))
	s.apply(exit.OK, flow("{overrides: {b: {weight: 3}}}"))
	s.contains(s.do("apply -print"), "concurrency: 4", "weight: 2", "weight: 3")
	s.contains(s.apply(exit.Failure, flow("{overrides: {a/b: {weight: 3}}}")), "nothing was changed", "keySeparator")
	s.contains(s.apply(exit.Failure, flow("{}")), "nothing was changed", `"a" would stop applying`)
	s.contains(s.apply(exit.OK, flow("{keySeparator: /}")), "concurrency from 4 to none")

	s = newTestBroker(t)
	s.apply(exit.OK, flow("{overrides: {a/b: {weight: 3}}}"))
	s.contains(s.apply(exit.Failure, flow("{keySeparator: /}")), "nothing was changed", `"a/b" would stop applying`)
}

func TestApplyAcceptsATimerAtTheLimits(t *testing.T) {
	s := newTestBroker(t)
	s.apply(exit.OK, "queues: {q: {timers: {t: {cron: '@daily', payload: 1, transactionId: "+
		strings.Repeat("x", 65514)+", headers: {a: '"+strings.Repeat("<", 16<<10-len(`{"a":""}`))+"'}}}}}")
	s.contains(s.do("queue show q -json"), `"leaseTime":300`)
}

func TestApplyCanSetTheIDOfATimerBackToItsKey(t *testing.T) {
	s := newTestBroker(t)
	withID := func(id string) string {
		return "queues: {q: {timers: {t: {cron: '@daily', payload: 1, transactionId: " + id + "}}}}"
	}
	s.apply(exit.OK, withID("other"))
	s.apply(exit.Drift, withID("t"), "-dry-run")
	s.apply(exit.OK, withID("t"))
	assert.Equal(t, s.apply(exit.OK, withID("t")), noDrift)
}

func TestApplyContinuesAfterARefusal(t *testing.T) {
	s := newTestBroker(t)
	blocked := s.through(func(path string) bool { return path != "/internal/import" })
	s.contains(blocked.stderrOf(exit.Failure, "apply", sampleSetup), `line 14: cannot create group "mailer"`,
		"stopped after 2 of")
	s.do("apply " + sampleSetup)
	assert.Equal(t, s.do("apply -dry-run "+sampleSetup), noDrift)
}
