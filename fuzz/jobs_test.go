package fuzz

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"queend"
	"queend/internal/inspect"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/test/shortcut"
)

const jobQueue = "jobs"

// jobRun sends random commands to a parallel queue, and compares the responses with a jobModel.
type jobRun struct {
	jobModel
	*rand.Rand
	h *harness // only for its broker, its clock and its restarts

	partitions map[string]queend.ID
	handed     []jobDelivery // all so far
	poll       *jobPoll
	trace      []string
	serials    int

	exports     bool // see export
	onlyWorkers bool // see takeOver
	hasHeir     bool // the broker knows that workers without a group mean the named one
}

// TestJobsFollowTheirRules prints the commands of a seed on which broker and model disagree.
func TestJobsFollowTheirRules(t *testing.T) {
	t.Parallel()
	length := min(setting(t, "QUEEND_OPS", 150), maxJobCommands)
	forSeeds(t, 300, func(seed uint64) {
		commands, follows := length, followsJobs(seed%7 == 0)
		if follows { // the number of look-ups grows with the square of the length
			commands /= 2
		}
		if err := runJobs(seed, commands, follows, erases(seed), func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	})
}

// TestAnIDNamesOneJob does the same with sequences that use ids again, and go on from a restored backup now and then.
func TestAnIDNamesOneJob(t *testing.T) {
	t.Parallel()
	length := min(setting(t, "QUEEND_OPS", 75), maxJobCommands)
	forSeeds(t, 100, func(seed uint64) {
		r := &jobRun{}
		r.reuses = true
		if err := r.run(seed, length, true, erases(seed), func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	})
}

// exportEvery is the number of commands between two exports.
const exportEvery = 25

// TestAnImportKeepsEveryJob also exports such sequences now and then, and compares a broker that has imported them.
func TestAnImportKeepsEveryJob(t *testing.T) {
	t.Parallel()
	length := min(setting(t, "QUEEND_OPS", 75), maxJobCommands)
	forSeeds(t, 20, func(seed uint64) {
		r := &jobRun{exports: true}
		r.reuses = true
		if err := r.run(seed, length, true, erases(seed), func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	})
}

// With these seeds, an import once hid a replay behind another dead letter of its message (1, 98), lost the id of a
// waiting replay, and made a failure of an expired job that only its dead letter was left of (11). In 1044, a
// replay has a removed first message whose id another removed job has taken. In 2287, it is pending again.
// In 2618, an earlier job took the id from a dead letter. In 2858, a cancelled timer hid another with its id.
// In 4300, an id passes over a replaced version to the job before that.
func TestAnImportKeepsReplaysAndDeadLetters(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{1, 11, 98, 1044, 2287, 2618, 2858, 4300} {
		r := &jobRun{exports: true}
		r.reuses = true
		if err := r.run(seed, 75, true, erases(seed), func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// With these seeds, a replay once ran beside that of another job with its id (556), and a retry hid that it was refused
// (788). In 565, an id returns to its last message for the groups that have not replayed an earlier one.
func TestAReplayMeetsOtherJobsWithItsID(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{556, 565, 788} {
		r := &jobRun{}
		r.reuses = true
		if err := r.run(seed, 75, true, erases(seed), func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// With these seeds, an id once led to an earlier job: beside an offloaded one, beside a cancelled one of the same
// request, and once the name of a replay had expired. With the last two, a push missed an offloaded job.
func TestAnIDLeadsToItsLastJob(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{320, 334, 531, 640, 800, 880} {
		r := &jobRun{}
		r.reuses = true
		if err := r.run(seed, 75, true, erases(seed), func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// With this seed, a look-up once read the time of a removed job from a later cold run, and took that for damaged.
func TestALookUpOfARemovedJobLosesNoObject(t *testing.T) {
	t.Parallel()
	if err := runJobs(20, 150, true, erases(20), func(*jobModel) {}); err != nil {
		t.Error(err)
	}
}

// With this seed, jobs that did not match once took the places of their key, and a less urgent key passed it.
func TestUnmatchedJobsLetNoLowerPriorityPass(t *testing.T) {
	t.Parallel()
	if err := runJobs(490, 75, true, true, func(*jobModel) {}); err != nil {
		t.Error(err)
	}
}

// With these seeds, new jobs once took the share of a retry that the pop had not read.
func TestARetryOnDiskKeepsItsShare(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{2273, 2392} {
		if err := runJobs(seed, 150, false, false, func(*jobModel) {}); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// With this seed, the model once kept the outcome of a job from the time of its second cancel.
func TestASecondCancelDoesNotProlongAnOutcome(t *testing.T) {
	t.Parallel()
	if err := runJobs(2611, 75, true, true, func(*jobModel) {}); err != nil {
		t.Error(err)
	}
}

// A model without the queue's retry delay sees jobs that the broker holds back.
func TestAJobThatIsHeldBackShows(t *testing.T) {
	for seed := range uint64(50) {
		if runJobs(seed, 150, false, erases(seed), func(m *jobModel) { m.backoff = 0 }) != nil {
			return
		}
	}
	t.Fatal("50 sequences did not notice the retry delay")
}

// Each command takes a millisecond, and all other times are whole seconds. With this many commands, no deadline
// coincides with one.
const maxJobCommands = 600

func runJobs(seed uint64, length int, follows, erasing bool, mislead func(*jobModel)) error {
	return new(jobRun).run(seed, length, follows, erasing, mislead)
}

func (r *jobRun) run(seed uint64, length int, follows, erasing bool, mislead func(*jobModel)) error {
	r.Rand, r.partitions = rand.New(rand.NewPCG(seed, 1)), map[string]queend.ID{}
	r.archive, r.onlyWorkers = &archive{}, seed%5 == 4
	s := newSetup(r.Rand)
	s.Jobs, s.Erases = follows, erasing
	s.CleanupDays, s.Bucket, s.Offloads = 0, seed%10 == 0, seed%20 == 0
	if r.reuses {
		s.Bucket = seed%5 == 0
	}
	return with(s, func(h *harness) (err error) {
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("%v\n%+v\n%s\n%s", p, s, strings.Join(r.trace, "\n"), debug.Stack())
			}
		}()
		r.h = h
		r.do(r.create)
		mislead(&r.jobModel)
		commands := r.commands()
		for i := range length {
			r.do(pick(r.Rand, commands...))
			if r.exports && (i+1)%exportEvery == 0 {
				r.do(r.export)
			}
		}
		r.must(h.finishErasures(func() error {
			r.do(func() { r.advance(second) })
			r.do(r.maintain)
			return nil
		}))
		r.drain()
		r.hangUp()
		return h.verifyEnd(jobQueue)
	})
}

// commands returns each command as often as it is likely. Every sequence leaves some of the rare ones out.
func (r *jobRun) commands() []func() {
	all := slices.Repeat([]func(){r.push, r.pop, r.pop, r.ack, r.ack, r.wait}, 5)
	for _, rare := range []func(){
		r.transaction, r.transaction, r.extend, r.release, r.settle, r.settle, r.replay, r.replay, r.seek, r.purge,
		r.skip, r.pause, r.setLimits, r.renewGroup, r.maintain, r.maintain, r.maintain, r.restart,
	} {
		if !r.oneIn(3) {
			all = append(all, rare)
		}
	}
	if r.follows {
		all = append(all, r.cancel, r.cancel, r.cancel, r.cancel, r.retry, r.retry, r.report, r.report, r.schedule)
	}
	if r.reuses {
		all = append(all, r.setTimer, r.setTimer, r.fire, r.fire, r.fire, r.transaction, r.retry, r.report, r.addGroup)
	}
	if r.reuses && r.h.Bucket && !r.h.Offloads {
		all = append(all, r.restore)
	}
	if r.h.Erases {
		all = append(all, r.erase)
	}
	if r.onlyWorkers {
		all = append(all, r.takeOver)
	}
	if r.switches {
		all = append(all, r.switchOver, r.switchOver, r.switchOver)
	}
	return all
}

func (r *jobRun) do(command func()) {
	var cancel context.CancelFunc
	r.h.ctx, cancel = context.WithTimeout(context.Background(), 10*patience) // an import sleeps for a second
	defer cancel()
	r.advance(millisecond)
	command()
	r.must(r.h.ctx.Err())
	r.verifyPoll()
	r.verifyLetters()
	for _, g := range r.groups {
		r.verifyCounts(g)
	}
	if r.follows {
		r.verifyStates()
	}
	r.require(r.h.failed.Load() == nil, "%v", r.h.failed.Load())
}

func (r *jobRun) advance(by int64) {
	r.h.advance(by)
	r.now = r.h.wall.Load()
}

func (r *jobRun) oneIn(n int) bool { return r.IntN(n) == 0 }

func (r *jobRun) number(all ...int64) int64 { return pick(r.Rand, all...) }

func (r *jobRun) log(format string, args ...any) {
	r.trace = append(r.trace, fmt.Sprintf("%9.3f ", float64(r.now-startTime)/1e6)+fmt.Sprintf(format, args...))
}

// require ends the sequence unless a condition holds.
func (r *jobRun) require(holds bool, format string, args ...any) {
	if !holds {
		panic(fmt.Sprintf(format, args...))
	}
}

func (r *jobRun) must(err error) { r.require(err == nil, "%v", err) }

func (r *jobRun) configure(settings ...state.Setting) error {
	c := admin.Configure{Tenant: state.DefaultTenant, Queue: jobQueue, Merge: true, Settings: settings}
	_, err := r.h.b.Admin.Configure(r.h.ctx, c)
	return err
}

func (r *jobRun) create() {
	r.jobOptions = jobOptions{
		retryLimit: r.number(0, 1, 3, 20), maxDeliveries: r.number(0, 0, 0, 2), backoff: r.number(0, 2, 3600),
		delayed: r.number(0, 0, 0, 3), retention: r.number(0, 0, 20), keepCompleted: r.number(0, 1),
		reuses: r.reuses, window: 30 * 86400,
		lifetimes: r.oneIn(3), filesExpired: r.oneIn(2),
		switches: r.oneIn(3), limits: r.oneIn(2), receives: r.oneIn(2), priorities: r.oneIn(2),
	}
	if r.onlyWorkers {
		r.receives, r.switches = false, false
	}
	if r.reuses {
		r.switches, r.window = false, r.number(1, 1, 10, 3600)
	}
	if r.h.Jobs {
		r.follows, r.keepResults = true, r.number(0, 5, 60, 3600)
	}
	if r.follows && !r.switches { // an ordered batch is charged differently
		r.maxRun = r.number(0, 3, 30)
	}
	r.log("%+v", r.jobOptions)
	r.must(r.configure([]state.Setting{
		{Name: "retryLimit", Int: r.retryLimit},
		{Name: "maxDeliveries", Int: r.maxDeliveries},
		{Name: "redeliveryDelayMs", Int: 1000 * r.backoff},
		{Name: "redeliveryDelayMaxMs", Int: 1000 * r.backoff * maxBackoffFactor},
		{Name: "delayedProcessing", Int: r.delayed},
		{Name: "retentionEnabled", Bool: true},
		{Name: "retentionSeconds", Int: r.retention},
		{Name: "completedRetentionSeconds", Int: r.keepCompleted},
		{Name: "dedupWindowSeconds", Int: r.window},
		{Name: "maxRunSeconds", Int: r.maxRun},
		{Name: "resultRetentionSeconds", Int: r.keepResults},
		{Name: "deadLetterQueue", Bool: true},
		{Name: "priorities", Bool: r.priorities},
		{Name: "namespace", Text: jobQueue},
		{Name: "encryptionEnabled", Bool: r.h.Encrypts},
	}...))
	if r.filesExpired {
		r.must(r.configure(state.Setting{Name: "onExpiry", Text: "deadLetter"}))
	}
	if r.switches {
		r.must(r.configure(state.Setting{Name: "ackMode", Text: "individual"}))
		r.must(r.configure(state.Setting{Name: "retryScope", Text: "message"}))
		r.ordered = true
	} else {
		r.makeParallel()
	}
	r.groups = []*jobGroup{{name: state.QueueMode}, {name: "a", filtered: r.oneIn(2)}, {name: "b"}}[:1+r.IntN(3)]
	if r.onlyWorkers {
		r.groups = r.groups[:1]
	}
	for _, g := range r.groups {
		r.popWith(g, consume.PopRequest{Batch: 1})
	}
}

// drain lifts all limits and outwaits all delays. Workers that complete what they get must then finish every job.
func (r *jobRun) drain() {
	r.do(func() {
		r.makeParallel()
		r.advance(state.Day)
	})
	for _, g := range r.groups {
		r.do(func() {
			r.setPause(g, false)
			r.limit(g, 0, 0)
		})
		for more := true; more; {
			r.do(func() {
				got := r.popWith(g, consume.PopRequest{Batch: 50, LeaseSeconds: 60})
				r.complete(got)
				more = len(got) > 0
			})
		}
		r.do(func() {
			left := those(g.tasks, r.owed)
			r.require(len(left) == 0, "%s is left with %v", g.name, left)
			r.require(r.depth(g).Pending == 0, "%s is left with %+v", g.name, r.depth(g))
			unfiled := those(g.tasks, func(t *task) bool {
				return t.pending() && !t.unmatched() && t.cancelledAt() == 0 && !t.getsNoLetter
			})
			r.require(!r.filesExpired || len(unfiled) == 0, "FL45: %v have no dead letter", unfiled)
		})
	}
}

func (r *jobRun) depth(g *jobGroup) *inspect.Depth {
	d, err := shortcut.Depth(r.h.ctx, r.h.b.Query, state.DefaultTenant, jobQueue, &g.name)
	r.must(err)
	return d
}

// verifyCounts checks P7. The counts are exact, except that a doomed job may have been passed.
func (r *jobRun) verifyCounts(g *jobGroup) {
	d, owed := r.depth(g), those(g.tasks, r.owed)
	doomed := len(those(g.tasks, (*task).pending)) - len(owed)
	expect := func(what string, got int64, want, slack int) {
		r.require(int(got) >= want && int(got) <= want+slack,
			"P7: %s has %d %s jobs, want %d and up to %d more: %+v", g.name, got, what, want, slack, d.Partitions)
	}
	expect("pending", d.Pending, len(owed), doomed)
	if r.ordered {
		return
	}
	expect("running", d.Processing, len(those(owed, r.running)), 0)
	if r.delayed == 0 || !r.h.Offloads { // the ages of offloaded jobs are estimates (OS27)
		expect("ready", d.Ready, len(those(owed, r.ready)), doomed)
	}
	if r.oneIn(8) { // it is slow
		diagnosis, err := r.h.b.Inspect.Diagnose(r.h.ctx, state.DefaultTenant, jobQueue, g.name)
		r.must(err)
		expect("diagnosed", diagnosis.Lag, int(d.Pending), 0)
	}
	if g.limit+g.keyLimit > 0 {
		status, err := r.h.b.Admin.Flow(r.h.ctx, flowRef{jobQueue, g.name}.target())
		r.must(err)
		expect("limited", int64(status.Leased), len(those(g.tasks, r.running)), 0)
	}
}

// jobLetter is a dead letter, with the state in which its job was given up.
type jobLetter struct {
	task
	state    job.State
	letterID queend.ID // zero until the broker has listed it
}

func (r *jobRun) giveUp(t *task, end job.State) {
	r.require(t.cancelledAt() == 0, "J6: %v is cancelled, and becomes a dead letter", t)
	r.require(!t.getsNoLetter, "J11: %v is replaced, and becomes a dead letter", t)
	t.life.finish(r.now, end)
	r.letters = append(r.letters, &jobLetter{task: *t, state: end})
	t.done = true
}

// find returns the job at a place that the broker has named.
func (r *jobRun) find(group, partition string, off queend.Offset) *task {
	found := r.tasks(func(t *task) bool { return t.group.name == group && t.partition == partition && t.offset == off })
	r.require(len(found) == 1, "%s has no job at %s:%d", group, partition, off)
	return found[0]
}

// verifyLetters compares the dead letters. It accepts those that a pop was allowed to file.
func (r *jobRun) verifyLetters() {
	page, err := r.h.b.DeadLetters.DeadLetters(r.h.ctx,
		deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Limit: 1000})
	r.must(err)
	for i := range page.Letters {
		got := &page.Letters[i]
		if !slices.ContainsFunc(r.letters, func(l *jobLetter) bool { return l.letterID == got.ID }) {
			r.verifyNewLetter(got)
		}
	}
	r.require(page.Total == len(r.letters), "%d dead letters, want %d", page.Total, len(r.letters))
}

func (r *jobRun) verifyNewLetter(got *deadletter.DeadLetter) {
	t := r.find(got.Group, got.Partition, got.Offset)
	r.log("  dead letter of %s: %v, %s", got.Group, t.modelJob, got.Error)
	switch idle := t.pending() && !r.running(t); got.Error {
	case "expired":
		r.require(idle && r.filesExpired && t.expires <= r.now, "FL45: %v has expired", t)
		r.giveUp(t, expired)
	case "delivery limit reached":
		r.require(idle && r.maxDeliveries > 0 && t.losses >= r.maxDeliveries, "A3: %v is given up", t)
		r.giveUp(t, failed)
	}
	due := those(r.letters, func(l *jobLetter) bool {
		return l.letterID.IsZero() && l.modelJob == t.modelJob && l.group == t.group
	})
	r.require(len(due) == 1 && string(got.TxnID) == t.id, "%v must have no dead letter", t)
	due[0].letterID = got.ID
	r.require(got.RetryCount == t.failures, "the dead letter of %v has %d retries", t, got.RetryCount)
	lastError := cmp.Or(got.LastError, got.Error)
	r.require(t.lastError == "" || lastError == t.lastError, "A5: the dead letter of %v has the error %q", t, lastError)
}
