package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
)

// simMutant breaks a rule by replacing text in the product's files.
type simMutant struct {
	name  string
	edits []simEdit
}

// simEdit replaces the only occurrence of old in a file, whose path is relative to this package.
type simEdit struct{ file, old, new string }

const (
	simReplicaFile = "../../broker/replica.go"
	simEngineFile  = "../engine/replica.go"
	simRetireRule  = "t != nil && t.term != 0 && (t.term != c.term || !c.leads()) {"
	simProposeRule = "if t == nil || t.term == 0 || t.retired() {"
)

var simMutants = []simMutant{
	{"CL3 acknowledge before the sync", []simEdit{
		{"storage.go", "c.disk.writes = append(c.disk.writes, m)", `c.disk.writes = append(c.disk.writes, m)
			for _, r := range m.Responses { if r.GetTo() != c.self { c.send(r) } }`},
	}},
	{"CL3 store the vote only with a new term", []simEdit{{"storage.go", "if w.vote != stored {", "if w.vote.Term != stored.Term {"}}},
	{"CL3 ask for votes before the own is stored", []simEdit{
		{"core.go", "c.disk.unsent = append(c.disk.unsent, m)", "c.host.send(c.addressOf(to), m)"},
	}},
	{"CL4 plan before the whole log is applied", []simEdit{{"tenure.go", " || !c.committedWholeLog()", ""}}},
	{"CL5 propose a batch in a later term", []simEdit{
		{"core.go", simRetireRule, `t != nil && t.term != 0 && !c.leads() { t.inFlight = nil }
			if t := c.tenure; t != nil && t.term != 0 && c.leads() { t.term = c.term } else if false {`},
		{"propose.go", simProposeRule, "if t == nil || t.term == 0 || t.retired() || !c.leads() {"},
	}},
	{"CL6 waits outlive the lead", []simEdit{
		{"core.go", simRetireRule, "t != nil && len(t.inFlight) == 0 && " + simRetireRule},
		{"propose.go", simProposeRule, "if t == nil || t.term != c.term || t.retired() || !c.leads() {"},
	}},
	{"CL6 keep the memory", []simEdit{
		{"tenure.go", "case t.retired():", `case t.retired() && t.term != 0 && !c.snapshots.installing:
			t.stream.err, t.stream.leading, t.stream.rounds = nil, false, readRounds{}
			t.stream.Applied(t.stream.Last())
			t.term, t.serving, t.inFlight = 0, false, nil
		case t.retired():`},
	}},
	{"CL6 ignore a refused proposal", []simEdit{{"propose.go", "\t\tt.stream.retire()\n", ""}}},
	{"CL11 forget ids by the own clock", []simEdit{{simEngineFile, "return e.State.LastTimestamp\n", "return e.Config.Now()\n"}}},
	{"CL14 no ReadIndex", []simEdit{{"stream.go", "round = s.rounds.begun + 1", ""}}},
	{"CL14 reuse a round begun before the look", []simEdit{{"stream.go", "round = s.rounds.begun + 1", "round = s.rounds.done + 1"}}},
	{"CL15 own clock plus margin", []simEdit{
		{simReplicaFile, "max(wall-e.WallNow(), 0)", "max(e.Config.Now()-e.WallNow(), 0)"},
		{simReplicaFile, "MoveLeases(last, r.step+margin)", "MoveLeases(last, margin)"},
	}},
	{"CL15 a step during an election counts as time", []simEdit{{"clock.go", "lead = expected", ""}}},
	{"CL15 follow the own clock", []simEdit{{"clock.go", "SetWall(c.majorityWall())", "SetWall(c.wallLeadOf(c.self))"}}},
	{"CL15 leases are not moved", []simEdit{{simReplicaFile, "r.consumer.MoveLeases(last, r.step+margin)", "_ = last"}}},
	{"CL15 serve before the moves commit", []simEdit{{"tenure.go", " && t.stream.Durable() >= t.moved", ""}}},
	{"CL15 leave the step of the clock out of the log", []simEdit{{simReplicaFile, "r.moved = e.Log.Last() > before", "_ = before"}}},
	{"CL15 permits are not moved", []simEdit{{simReplicaFile, "r.locks.MovePermits(last, r.step+margin)", ""}}},
	{"CL16 grant a lease that is over", []simEdit{{simEngineFile, "ended = e.Now() >= leaseEnd", ""}}},
	{"CL16 call a lease over without a timestamp", []simEdit{
		{"../consume/lease.go", "CommitWithTime(rec)\n\t})\n\tif err", "Commit(rec)\n\t})\n\tif err"},
	}},
	{"CL22 run an old copy", []simEdit{{"guards.go", "if index > c.lastIndex {", "if false {"}}},
	{"CL23 vote at once after a start", []simEdit{{"guards.go", "if !c.guards.cautious {", "if true {"}}},
	{"CL27 lead with another key", []simEdit{{"guards.go", `return c.members.KeyFingerprint == "" ||`, "return true ||"}}},
	{"T6 remove a timer after its message has committed", simEndLater("!f.recurs")},
	{"T21 move to the next slot after the message has committed", simEndLater("f.recurs")},
	{"X3 write the rows after their transaction has committed", []simEdit{
		{"../../broker/riders.go", "planned.Add(rows, rows.Bytes)", `rows = nil
			defer func() { if err == nil { _, err = b.KV(ctx, tenant, riders.KV) } }()`},
	}},
}

// simEndLater ends each firing f that meets a condition in a record of its own.
func simEndLater(condition string) []simEdit {
	const file = "../timer/fire.go"
	return []simEdit{
		{file, "import (", `import ("context"`},
		{file, "\t\tsvc.end(rec, f)\n", "if !(" + condition + ") { svc.end(rec, f) }\n"},
		{file, "return cmp.Or(err, refused)", `svc.Log.Wait(context.Background(), svc.Log.Last())
			svc.Locked(func() {
				rec := svc.Begin()
				for i := range step {
					if f := &step[i]; ` + condition + ` && svc.unchanged(f.stored) && !svc.heldBack() { svc.end(rec, f) }
				}
				svc.Commit(rec)
			})
			return cmp.Or(err, refused)`},
	}
}

// apply returns the changed files by their paths.
func (m simMutant) apply(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, e := range m.edits {
		if files[e.file] == "" {
			text, err := os.ReadFile(e.file)
			assert.NilError(t, err)
			files[e.file] = string(text)
		}
		assert.Check(t, strings.Count(files[e.file], e.old) == 1, "update the mutant %q: %s must contain %q once", m.name, e.file, e.old)
		files[e.file] = strings.Replace(files[e.file], e.old, e.new, 1)
	}
	return files
}

func TestMutantsStillMatchTheCode(t *testing.T) {
	for _, m := range simMutants {
		m.apply(t)
	}
}

// build returns the test program of this package with the mutant's changes.
func (m simMutant) build(t *testing.T) string {
	dir, replace := t.TempDir(), map[string]string{}
	for file, text := range m.apply(t) {
		path, err := filepath.Abs(file)
		assert.NilError(t, err)
		replace[path] = filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		assert.NilError(t, os.WriteFile(replace[path], []byte(text), 0o600))
	}
	overlay, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mutant.test")
	assert.NilError(t, os.WriteFile(overlay, mustMarshal(map[string]any{"Replace": replace}), 0o600))
	out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program).CombinedOutput()
	assert.NilError(t, err, "the mutant does not compile:\n%s", out)
	return program
}

// simCatch matches the failure of a check. Nothing else counts, such as a test that hangs.
var simCatch = regexp.MustCompile(`--- FAIL: (\S+) .*\n.*(violation at .*)`)

func TestEveryMutantIsCaught(t *testing.T) {
	if os.Getenv("SIM_MUTANTS") == "" {
		t.Skip("it compiles the package once for each mutant: run make cluster-mutants")
	}
	for _, m := range simMutants {
		t.Run(m.name, func(t *testing.T) {
			program := m.build(t)
			scripted := simCaught(t, program, "^TestScripted", 1)
			seeds := simDefaultSeeds
			if scripted {
				seeds /= 20 // only to show whether the seeds notice too
			}
			if !simCaught(t, program, "^TestSimulatedFaults", seeds) && !scripted {
				t.Error("no scripted case and no seed has noticed")
			}
		})
	}
}

// simCaught runs tests of a mutant, and reports whether a check has failed.
func simCaught(t *testing.T, program, tests string, seeds int) bool {
	cmd := exec.Command(program, "-test.run", tests, "-test.failfast", "-test.timeout", "10m")
	cmd.Env = append(os.Environ(), "SIM_SEED=", fmt.Sprint("SIM_SEEDS=", seeds))
	out, err := cmd.CombinedOutput()
	catch := simCatch.FindSubmatch(out)
	if catch != nil {
		t.Logf("caught by %s: %s", catch[1], catch[2])
	} else if err != nil {
		t.Logf("%s has failed without a violation: %v\n%s", tests, err, out)
	}
	return catch != nil
}
