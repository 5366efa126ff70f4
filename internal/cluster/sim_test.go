package cluster

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/test/harness"
)

// The simulation runs real cores, brokers and files, with one seed in the place of all chance:
//
//	simloop_test.go       simulated time, and running blocking calls one at a time
//	simmember_test.go     machines: clocks, starts and kills
//	simprocess_test.go    the jobs of a running member
//	simnetwork_test.go    messages and snapshots
//	simmembership_test.go joins, removals and replacements
//	simfaults_test.go     what goes wrong
//	simclients_test.go    requests, producers and readers
//	simconsumers_test.go  workers and their leases
//	simlocks_test.go      holders of a lock
//	simtimers_test.go     timers, and transactions with riders
//	simflow_test.go       flow policies, and workers under their limits
//	simpriorities_test.go priorities and lifetimes
//	simfilter_test.go     a filtered group
//	simreceipts_test.go   sends, receives and redrives, as the SQS API makes them
//	simjobs_test.go       the jobs of a parallel queue
//	simfollow_test.go     cancels, progress, results and timeouts of single jobs
//	simruns_test.go       steps, suspensions, events and children
//	simjournals_test.go   what their journals must hold
//	simcauses_test.go     what must have happened before each step
//	simfiles_test.go      the same for the files of a broker
//	simbucket_test.go     the bucket of the continuous backup, and its faults
//	simrestore_test.go    restores from it
//	simobjects_test.go    the objects with offloaded messages, and days in which they are deleted
//	simarchive_test.go    replays and purges of those messages
//	simerase_test.go      erasures, and searches of the files for their data
//	simcopies_test.go     single nodes that share objects
//	simledger_test.go     what clients were told
//	simcases_test.go      scripts for what seeds would seldom find; also simbucketcases, simkeyedcases,
//	                      simoffloadcases, simreaders, simrestarts and simsick
//	simmutants_test.go    broken rules, which simmutate_test.go builds to prove that all this notices them
//
// SIM_SEEDS is a number of seeds, or a range such as 5001-10000 for one of several processes. SIM_SEED
// runs one seed and prints its trace.

// simScriptSeed is the seed of the scripted cases. The others begin at 1.
const simScriptSeed = 0

// simulate runs a script on a new cluster of three voters, one of which serves.
func simulate(t *testing.T, seed uint64, script func(*sim)) *sim {
	return simulateBare(t, seed, func(s *sim) {
		s.form()
		script(s)
	})
}

// simulateBare runs a script that begins without members.
func simulateBare(t *testing.T, seed uint64, script func(*sim)) (s *sim) {
	harness.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // switching goroutines is then much cheaper
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	s = &sim{
		seed: seed, scripted: seed == simScriptSeed,
		random: rand.New(rand.NewPCG(seed, 0)), root: simTempDir(t), history: fnv.New64a(), printed: os.Getenv("SIM_SEED") != "",
		network: simNetwork{cut: map[[2]*simMember]bool{}, latency: time.Millisecond},
		ledger:  newSimLedger(), leases: simLeases{}, digests: simDigests{}, reached: map[string]int{},
		causes: newSimCauses(), maxDrift: simMaxDrift,
	}
	cryptotest.SetGlobalRandom(t, seed) // for Raft's election timeouts
	// The pools of package segment hold channels, which must not pass from one bubble to another. It
	// takes two collections to empty a pool.
	defer runtime.GC()
	defer runtime.GC()
	defer func() {
		if t.Failed() {
			_ = recover() //nolint:errcheck // synctest reports the goroutines that a failed run has left
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		s.t = t
		defer s.catchPanic()
		script(s)
		s.checkLeases()
		s.checkPermits()
		s.checkLimits()
		for _, m := range s.members {
			m.stop()
		}
		s.await(time.Minute, "all tasks have ended", func() bool { return s.tasks == 0 })
	})
	return s
}

// simTempDir returns a directory in memory if possible, because members sync often.
func simTempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "queend-sim-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { assert.NilError(t, os.RemoveAll(dir)) })
	return dir
}

// form founds the cluster, and creates the queues of the ledger.
func (s *sim) form() {
	for range minVoters {
		s.addMember()
	}
	s.awaitAgreement()
	s.do(func() {
		for _, queue := range []string{simOrders[0].queue, simResults[0].queue} {
			outcome := s.configure(queue, state.Setting{Name: "dedupWindowSeconds", Int: 86400},
				state.Setting{Name: "retryLimit", Int: 1}, state.Setting{Name: "deadLetterQueue", Bool: true})
			s.check(outcome == simDone, "%s cannot be created", queue)
		}
	})
}

// do runs a task to its end.
func (s *sim) do(work func()) {
	t := s.spawn(work)
	s.await(time.Minute, "a task has ended", func() bool { return t.wake == nil })
}

// simRecovery bounds the time that a cluster without faults needs to serve again. It allows for a
// leader that has to give up, and for a few elections.
const simRecovery = stallLimit + 10*time.Second

// awaitLeader returns the member that serves in the highest term, once that is none of some others.
func (s *sim) awaitLeader(except ...*simMember) *simMember {
	s.await(simRecovery, "a leader serves", func() bool {
		m := s.leader()
		return m != nil && m.serving() != nil && !slices.Contains(except, m)
	})
	return s.leader()
}

// awaitAgreement waits until all members are voters and have applied all that a serving leader has.
func (s *sim) awaitAgreement() *simMember {
	s.await(simRecovery, "all members have the state of a leader", func() bool {
		leader := s.leader()
		return leader != nil && leader.serving() != nil && s.membersAgree() && !slices.ContainsFunc(s.members, func(m *simMember) bool {
			c := m.process.core
			return c.tenure == nil || c.tenure.retired() || c.guards.cautious || c.leader != leader.id ||
				c.tenure.stream.Durable() != leader.serving().stream.Last()
		})
	})
	return s.leader()
}

// runSeed is the script of every seed.
func (s *sim) runSeed() {
	if simHasBucket(s.seed) {
		s.useBucket()
		if s.bucket.faultRate = simPick(s, []float64{0.05, 0.15, 0.3}); s.chance(0.8) {
			s.awaitBackup()
		}
		if simOffloads(s.seed) {
			s.offloadEagerly(s.seed%8 != 2) // the others wait for the days
		}
	}
	stopClients := s.startClients()
	s.injectFaults(16 * time.Second)
	s.heal()
	s.awaitLeader()
	stopClients()
	s.awaitQuiet()
	s.drain()
	s.drainWorkflows()
	s.do(s.auditClock)
	for _, m := range s.members {
		simPick(s, []func(){m.kill, m.stop})()
	}
	s.heal()
	s.awaitAgreement()
	s.do(s.auditMessages)
	s.do(s.auditDeliveries)
	s.do(s.auditTimers)
	s.do(s.auditPriorities)
	s.do(s.auditFilter)
	s.do(s.auditReceipts)
	s.do(s.auditJobs)
	s.do(s.auditFollowed)
	s.do(s.auditWorkflows)
	if simErases(s.seed) {
		s.do(s.auditErasures)
	}
	if s.bucket != nil {
		s.auditBackup(simRestoresPerSeed)
	}
	if simOffloads(s.seed) {
		s.auditMembers()
	}
	if simOffloads(s.seed) && s.seed%4 == 2 {
		s.runDays()
	}
}

// awaitQuiet follows the end of the clients and the faults.
func (s *sim) awaitQuiet() {
	s.await(time.Minute, "all requests have ended", func() bool { return s.tasks == 0 })
	s.awaitAgreement()
}

// simHasBucket is true for the last quarter of the default seeds, and so on.
func simHasBucket(seed uint64) bool { return (seed-1)%simDefaultSeeds >= simDefaultSeeds*3/4 }

// simOffloads is true for half of the seeds with a bucket.
func simOffloads(seed uint64) bool { return simHasBucket(seed) && seed%2 == 0 }

// endMaintenance waits until the spool is empty.
func (s *sim) endMaintenance() {
	for status, done := s.setMaintenance(false); !done || status.Buffered > 0; status, done = s.setMaintenance(false) {
		s.sleep(200 * time.Millisecond)
	}
}

// drain adds a last message to each partition, and consumes until both groups have completed those.
func (s *sim) drain() {
	s.do(func() {
		s.endMaintenance()
		for _, p := range simOrders {
			for m := s.newMessage(p); s.push(s.request, m) != simDone; {
				s.sleep(time.Second) // a disk may still count as full
			}
		}
	})
	s.awaitDeliveries("messages are not delivered", func() {
		for !s.delivered() {
			if l := s.pop(s.request, simPick(s, simGroups), simMaxLease); l != nil {
				s.ack(s.request, l, consume.Completed)
			} else {
				s.sleep(50 * time.Millisecond)
			}
		}
	})
}

// awaitDeliveries runs a task that needs all leases to end.
func (s *sim) awaitDeliveries(failure string, work func()) {
	t := s.spawn(work)
	ended := func() bool { return t.wake == nil }
	// A leader that has moved the leases but not logged its step of the clock leaves them late by that
	// step, which may be minutes.
	if !s.runUntil(2*simMaxLease*time.Second, ended) {
		s.require(s.reached[simCutTakeovers] > 0, "%s, although all leases should have ended", failure)
		s.reach("leases that ended minutes late")
		for range s.reached[simCutTakeovers] {
			s.now += 15 * time.Minute
			s.runUntil(time.Second, ended)
		}
		s.require(s.runUntil(simRecovery, ended), "%s", failure)
	}
}

// simMustReach is what the default seeds must come across, besides every fault.
var simMustReach = []string{
	"elections", "reloads", "replaced suffixes", "snapshots installed", "snapshots for members that fell behind", "broken transfers", "late copies of messages",
	"flushes", "merges", "checkpoints", "compactions", "digests compared", "kills during a storage job", simCutTakeovers,
	"messages acknowledged", "duplicates", "reads", "leases", "leases extended", "leases called over", "transactions", "dead letters",
	"permits", "permits renewed", "timers fired", "slots fired", "timers cancelled", "transactions with riders",
	"claims under limits", "pops that a limit held", "keys paused", "messages expired", "messages filtered out",
	"messages completed out of order", "timeouts changed", "messages redriven", "jobs settled out of order",
	"jobs cancelled", "running jobs cancelled", "results stored", "progress reported", "lines logged",
	"jobs timed out", "steps recorded", "workers fenced", "events sent", "workflows suspended", "workflows completed",
	"workflows cancelled", "children completed", "children failed", "children cancelled",
	"erasures done", "members replaced", "members removed", "messages spooled", "answers maintenance",
	"checkpoints with pages",
	"commit batches", "queues deleted", "groups deleted", "reads after retention", "requests to a deposed leader", "lost responses",
	"answers no_leader", "answers outcome_unknown", "answers timeout", "answers storage_full",
	"bucket: outages", "bucket: kills between two calls", "bucket: slow calls", "bucket: cut bodies", "bucket: failed calls",
	"bucket: flipped bits", "bucket: lost responses", "bucket: writes that arrived after an election",
	"bucket: restores across a change of leader",
	"answers storage_unavailable", "offload: pops of cold messages", "offload: pops that the bucket has failed", "offload: complete replays",
	"offload: cut chunks", "offload: chunks with a flipped bit", "offload: cold reads on a follower", "offload: snapshots with objects",
	"offload: uploads that were retired without runs", "offload: restores with cold messages", simRewrites, simDeletions,
}

const (
	simDefaultSeeds = 200
	simMaxFailures  = 10
	simMustRestore  = 200
)

// simSeeds returns the first and the last seed to run.
func simSeeds(t *testing.T) (first, last uint64) {
	harness.SkipUnderRace(t)
	one := os.Getenv("SIM_SEED")
	text := cmp.Or(one, os.Getenv("SIM_SEEDS"))
	if text == "" {
		if testing.Short() {
			return 1, simDefaultSeeds / 20
		}
		return 1, simDefaultSeeds
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		from, to = cmp.Or(one, "1"), text
	}
	first, fromErr := strconv.ParseUint(from, 10, 64)
	last, toErr := strconv.ParseUint(to, 10, 64)
	assert.Assert(t, fromErr == nil && toErr == nil && first <= last, "%q is neither a number of seeds nor a range", text)
	return first, last
}

// runSeeds runs a subtest for each seed, and returns what they have reached.
func runSeeds(t *testing.T, first, last uint64, run func(*testing.T, uint64) *sim) map[string]int {
	reached, failed := map[string]int{}, 0
	for seed := first; seed <= last && failed < simMaxFailures; seed++ {
		passed := t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			for what, n := range run(t, seed).reached {
				reached[what] += n
			}
		})
		if !passed {
			failed++
			t.Logf("to see the trace: make test SUITE=cluster-sim SIM_SEED=%d", seed)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%9d %s", reached[what], what)
	}
	return reached
}

func TestSimulatedFaultsBreakNoPromise(t *testing.T) {
	first, last := simSeeds(t)
	reached := runSeeds(t, first, last, func(t *testing.T, seed uint64) *sim { return simulate(t, seed, (*sim).runSeed) })
	if last-first+1 < simDefaultSeeds || t.Failed() {
		return
	}
	for _, what := range simMustReach {
		assert.Check(t, reached[what] > 0, "no seed has reached: %s", what)
	}
	assert.Check(t, reached[simRestores] >= simMustRestore, "only %d moments were restored", reached[simRestores])
	for _, f := range simFaults {
		assert.Check(t, reached[f.name] > 0, "no seed has reached: %s", f.name)
	}
}

func TestASeedAlwaysGivesTheSameHistory(t *testing.T) {
	first, last := simSeeds(t)
	histories := map[uint64]bool{}
	var seeds []uint64
	for seed := first; seed <= first+(last-first)/20; seed++ {
		seeds = append(seeds, seed)
	}
	if !slices.ContainsFunc(seeds, simHasBucket) {
		seeds[len(seeds)-1] = simDefaultSeeds
	}
	for _, seed := range seeds {
		var runs [2]uint64
		for i := range runs {
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runs[i] = simulate(t, seed, (*sim).runSeed).history.Sum64() })
		}
		assert.Check(t, runs[0] == runs[1], "seed %d has given two histories", seed)
		assert.Check(t, !histories[runs[0]], "seed %d has given the history of another", seed)
		histories[runs[0]] = true
	}
}

// skipIfShort leaves a test that takes several seconds to make test-full.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too long for -short; make test-full runs it")
	}
}
