package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/engine"
	"queend/internal/state"
)

// wantJSON runs a command with -json, and compares its one line.
func (s *testBroker) wantJSON(line, want string) {
	s.Helper()
	assert.Equal(s.T, strings.TrimSpace(s.do(line+" -json")), want)
}

func TestChangingOneFieldOfAFlowPolicyKeepsTheOthers(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.refused(exit.Empty, "group flow g -queue q", "has no flow policy")
	s.do("group flow g -queue q -key-separator / -concurrency 50 -key-rate 600 -key-per 1m -key-weight 2")
	s.wantJSON("group flow g q -key-concurrency 5 -concurrency 0",
		`{"keySeparator":"/","perKey":{"concurrency":5,"rate":{"messages":600,"perSeconds":60,"burst":10},"weight":2},"leased":0}`)
	s.contains(s.do("group flow g q -key-rate 120"), "120 in 60 s with a burst of 2\n") // a default burst follows its rate
	s.do("group flow g q -key-burst 7")
	s.contains(s.do("group flow g q -key-rate 60"), "60 in 60 s with a burst of 7\n")
	s.contains(s.do("group flow g q -rate 9 -dry-run"), "9 in 1 s with a burst of 9\n")
	s.wantJSON("group flow g q -key-rate 0 -key-separator=", `{"perKey":{"concurrency":5,"weight":2},"leased":0}`)

	s.refused(exit.Usage, "group flow g q -remove", "add -yes")
	s.do("group flow g q -remove -yes")
	s.refused(exit.Failure, "group flow g q -remove -yes", "has no flow policy")
}

func TestABadFlowCommandChangesNothing(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.refused(exit.Failure, "group keys g q", "has no flow policy")
	s.do("group flow g q -key-separator / -concurrency 3")
	before := s.do("export")
	for line, want := range map[string]string{
		"flow g -rate 1":                    "name one queue",
		"flow g q -queue q -rate 1":         "name one queue",
		"flow g q -rate -1":                 "whole number",
		"flow g q -rate 1 -per 1500ms":      "whole number of seconds",
		"flow g q -key-burst 5":             "need -key-rate",
		"flow g q -remove -yes -rate 1":     "takes no limits",
		"override g q a":                    "name a limit",
		"override g q a -lift weight":       "not concurrency or rate",
		"override g q a -lift rate -rate 1": "contradict",
		"pause g q -key=":                   "-key is empty",
	} {
		s.refused(exit.Usage, "group "+line, want)
	}
	s.refused(exit.Failure, "group flow g q -key-weight 1001", "perKey.weight must be between")
	s.refused(exit.Failure, "group flow g nope -rate 1", `queue "nope" does not exist`)
	s.refused(exit.Failure, "group override g q a/b -weight 2", "keySeparator")
	assert.Equal(t, s.do("export"), before)
	s.refused(exit.OK, "group flow typo q -rate 1", `group "typo" does not exist on this queue yet`)
}

func TestChangingOneLimitOfAKeyKeepsItsOthers(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.do("group flow g q -key-concurrency 1")
	s.do("group override g q ké -weight 3 -lift concurrency")
	s.do("group override g q ka -weight 9")
	s.contains(s.do("group override g q ké -rate 5"), "rate 5 in 1 s with a burst of 5, unlimited concurrency, weight 3\n")
	s.contains(s.do("group override g q ké -concurrency 2 -lift rate -weight 0"), "has concurrency 2, unlimited rate\n")
	s.contains(s.do("group keys g q"), "ka ", "weight 9", "concurrency 2, unlimited rate")
	s.refused(exit.OK, "group keys g q -n 1", "stopped after 1 row")
	s.contains(s.do("group override g q ké -remove"), "the limits of the policy")
}

func TestPausingAKeyIsAuditedOnlyIfItChangesSomething(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.do("group flow g q -key-separator /")
	s.contains(s.do("group pause g q -key p"), `key "p" is paused`, "queend group resume g q -key p")
	s.do("group pause g q -key p -for 1m")
	s.stdoutOf(exit.Empty, "pop", "q", "-group", "g")
	s.do("group resume g q -key p")
	s.do("group resume g q -key p")
	s.do("pop q -group g")
	trail := s.do("audit")
	assert.Equal(t, fmt.Sprint(strings.Count(trail, "flow.pause"), strings.Count(trail, "flow.resume")), "1 1")
}

func TestWhySaysUntilWhenAKeyIsHeldByItsRate(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	s.do("group flow g q -key-rate 1 -key-per 1h")
	s.do("pop q -group g -ack")
	s.contains(s.do("why q"), `notice: Partition "p" is held by its rate of 1 message in 3,600 seconds for another`,
		"for another 60 minutes", "queend group keys g q", "queend group flow g q")
	s.contains(s.do("group show g q -state rate_limited"), "rate_limited")
}

func TestResumingAGroupMentionsItsPausedKeys(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	assert.Equal(t, s.stderrOf(exit.OK, "group", "resume", "g", "q"), "")
	s.do("group flow g q -key-separator /")
	assert.Equal(t, s.stderrOf(exit.OK, "group", "resume", "g", "q"), "")
	s.do("group pause g q -key x")
	s.refused(exit.OK, "group resume g q", "1 key is still paused", "queend group resume g q -key x")
}

func realClock() int64 { return time.Now().UnixMicro() }

// withFlows returns a broker on the real clock with two policies, one of them of a group that does not exist.
func withFlows(t *testing.T) *testBroker {
	t.Helper()
	s := newTestBrokerWith(t, engine.Config{Now: realClock}, api.Config{})
	for _, line := range []string{
		"push q -partition active/1 1 2", "pop q -group g -mode all -ack",
		"group flow g q -key-separator / -concurrency 9 -rate 100 -key-concurrency 2 -key-rate 6 -key-per 1m -key-burst 3",
		"group override g q big -weight 4 -lift rate", "group pause g q -key big", "group pause g q -key slow -for 1h",
		"group flow later q -key-separator=", "group override later q x -concurrency 1",
	} {
		s.do(line)
	}
	return s
}

// wantFlows checks that a broker has what withFlows has set.
func (s *testBroker) wantFlows() {
	s.Helper()
	s.contains(s.do("group flow g q -json"), `{"keySeparator":"/","concurrency":9,"rate":{"messages":100,"perSeconds":1,"burst":100},`+
		`"perKey":{"concurrency":2,"rate":{"messages":6,"perSeconds":60,"burst":3}}`)
	keys := s.do("group keys g q -json")
	s.contains(keys, `{"key":"big","ready":0,"leased":0,"heldBy":"key_paused","override":{"weight":4,"lifted":["rate"]}}`)
	slow := s.lines(keys)[2]
	left := time.Until(s.timeIn(slow, "until"))
	assert.Assert(s.T, slow["heldBy"] == "key_paused" && left > 50*time.Minute && left < 61*time.Minute, "%v", slow)
	s.wantJSON("group keys later q", `{"key":"x","ready":0,"leased":0,"override":{"concurrency":1}}`)
	assert.Equal(s.T, len(s.lines(s.do("groups -json"))), 1)
}

func TestAnImportKeepsFlowPoliciesOverridesAndPauses(t *testing.T) {
	t.Parallel()
	export := withFlows(t).do("export")
	target := newTestBrokerWith(t, engine.Config{Now: realClock}, api.Config{})
	for range 2 { // an import can be repeated
		target.importLines(export)
		target.wantFlows()
	}
}

func TestAnImportOfManyKeysMakesFewAuditEntries(t *testing.T) {
	t.Parallel()
	s := withBacklog(t)
	lines := []string{`{"kind":"flow","queue":"q","group":"g","policy":{}}`}
	for i := range 1500 {
		lines = append(lines, fmt.Sprintf(`{"kind":"flowKey","queue":"q","group":"g","key":"k%d","override":{"weight":2},"paused":true}`, i))
	}
	s.importLines(lines...)
	s.contains(s.do("group keys g q -json"), `{"key":"k0","ready":0,"leased":0,"heldBy":"key_paused","override":{"weight":2}}`)
	entries := s.do("audit -json")
	s.contains(entries, `"flowKeys":1000`)
	s.contains(entries, `"flowKeys":500`)
	assert.Assert(t, len(s.lines(entries)) < 10, entries)
}

func TestAnImportLeavesOutKeysThatHaveNoEffect(t *testing.T) {
	t.Parallel()
	source, target := withBacklog(t), newTestBroker(t)
	source.do("group flow g q -key-separator /")
	e := source.broker.Engine
	e.Locked(func() { // only earlier versions let a change of the separator leave such a key
		rec, flow := e.Begin(), e.State.Queue(state.DefaultTenant, "q").Flows["g"]
		key := state.FlowKey{Override: state.KeyLimits{Weight: 2}}
		rec.Add(&state.FlowKeySet{FlowRef: flow.Ref(), Key: "a/b", FlowKey: key})
		e.Commit(rec)
	})
	export, notes := source.run(exit.OK, "", "export")
	source.contains(notes, `key "a/b" of group "g" on queue "q" was not exported`)
	target.importLines(unmarked(export), `{"kind":"flowKey","queue":"q","group":"g","key":"p","paused":true,"until":"2001-01-01T00:00:00Z"}`)
	target.wantJSON("group keys g q", `{"key":"p","ready":1,"leased":0}`)
}

func TestABackupKeepsFlowPoliciesOverridesAndPauses(t *testing.T) {
	t.Parallel()
	source := withFlows(t)
	file, data := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
	source.stdoutOf(exit.OK, "backup", source.url, file)
	source.stdoutOf(exit.OK, "restore", file, data)
	newTestBrokerWith(t, engine.Config{Dir: data, Now: realClock}, api.Config{}).wantFlows()
}
