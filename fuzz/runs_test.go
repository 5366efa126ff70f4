package fuzz

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// TestRunsFollowTheirRules runs random requests of workers, senders and operators. After each one, the state and the
// journal of every job must be those of the model. In the end all jobs finish, and leave nothing in memory.
func TestRunsFollowTheirRules(t *testing.T) {
	t.Parallel()
	forSeeds(t, 60, func(seed uint64) {
		p := &runPlay{Rand: rand.New(rand.NewPCG(seed, 0))}
		s := newSetup(p.Rand)
		s.PopMaxBytes, s.Packs = 0, seed%2 == 0
		err := with(s, func(h *harness) error {
			p.harness, p.model.now = h, startTime
			return p.play(min(setting(t, "QUEEND_OPS", 120), maxRunRequests))
		})
		if err != nil {
			t.Errorf("seed %d: %v\n%s", seed, err, strings.Join(p.trace, "\n"))
		}
	})
}

// Each request takes a few milliseconds, and all delays are multiples of runUnit. So no request of a sequence
// coincides with a deadline.
const (
	runUnit        = 10 * second
	maxRunRequests = 1000
)

var runQueues = []string{"a", "b", "c"}

// runPlay is one sequence. It makes each request from the state of the model, and compares the response.
type runPlay struct {
	*rand.Rand
	*harness
	model   runModel
	workers []*runWorker // also those that have lost their jobs
	serial  int
	trace   []string
}

func (p *runPlay) play(length int) error {
	var done context.CancelFunc
	p.ctx, done = context.WithTimeout(context.Background(), 10*patience)
	defer done()
	for _, queue := range runQueues {
		if err := p.create(queue); err != nil {
			return err
		}
	}
	requests := slices.Concat(
		slices.Repeat([]func() error{p.pop, p.pop, p.record, p.record, p.suspend}, 8),
		slices.Repeat([]func() error{p.push, p.send, p.ack, p.retry, p.wait, p.pushChildren}, 5),
		slices.Repeat([]func() error{p.cancel, p.retryFrom, p.restart, p.maintain}, 3),
		[]func() error{p.purge, p.deleteQueue, p.deleteLetter, p.replay, p.replay},
	)
	for range length {
		if err := p.step(pick(p.Rand, requests...)); err != nil {
			return err
		}
	}
	return p.drain()
}

// step makes a request, and compares all jobs after the background work. A restart may come between the two.
func (p *runPlay) step(request func() error) error {
	if err := request(); err != nil {
		return err
	}
	if p.oneIn(25) {
		restart := restartOp{Crash: p.oneIn(2)}
		p.note("%+v", restart)
		if err := p.reopen(restart); err != nil {
			return err
		}
	}
	for range 2 { // the end of a child makes a timer due
		p.pass(2 * millisecond)
		if err := p.b.CatchUp(); err != nil {
			return err
		}
	}
	p.model.settle()
	for _, j := range p.model.where(func(*modelRun) bool { return true }) {
		if err := cmp.Or(p.compareState(j), p.compareJournal(j)); err != nil {
			return fmt.Errorf("%v: %w", j, err)
		}
	}
	if failed := p.failed.Load(); failed != nil {
		return failed.(error)
	}
	return nil
}

func (p *runPlay) pass(d int64) {
	p.advance(d)
	p.model.now += d
}

func (p *runPlay) note(format string, args ...any) {
	p.trace = append(p.trace, fmt.Sprintf("%9.3f ", float64(p.model.now-startTime)/1e6)+fmt.Sprintf(format, args...))
}

func (p *runPlay) oneIn(n int) bool { return p.IntN(n) == 0 }

func (p *runPlay) delay() int64 { return runUnit * (1 + p.Int64N(6)) }

// unique returns a text that is also a JSON number.
func (p *runPlay) unique() string {
	p.serial++
	return itoa(p.serial)
}

func scopeOfRun(j *modelRun) job.Scope { return job.Scope{Tenant: state.DefaultTenant, Queue: j.queue} }

func refOfRun(j *modelRun) job.Ref { return job.Ref{ID: []byte(j.id)} }

// wantCode compares the outcome of a request with a refusal, or with success if that is "".
func wantCode(err error, want engine.ErrorCode) error {
	isFailure := err != nil && want == ""
	if isFailure || refusal(err) != want {
		return fmt.Errorf("the response is %q (%v), want %q", refusal(err), err, want)
	}
	return nil
}

func (p *runPlay) create(queue string) error {
	settings := []state.Setting{
		state.ParallelDelivery, {Name: "retryLimit", Int: maxRunRequests}, {Name: "dedupWindowSeconds", Int: 86400},
		{Name: "encryptionEnabled", Bool: p.Encrypts && p.oneIn(2)},
	}
	_, err := p.b.Admin.Configure(p.ctx, admin.Configure{Tenant: state.DefaultTenant, Queue: queue, Settings: settings})
	return err
}

func (p *runPlay) compareState(j *modelRun) error {
	got, err := p.b.Jobs.Get(p.ctx, job.Query{Scope: scopeOfRun(j), Jobs: []job.Ref{refOfRun(j)}})
	if err != nil {
		return err
	}
	if j.state == job.Expired && j.purged && got[0].State == job.Skipped { // if no pop had passed it (J1)
		j.state = job.Skipped
	}
	mustStop := j.state == job.Running && j.cancelled
	if got[0].State != j.state || got[0].CancelRequested != mustStop {
		return fmt.Errorf("it is %q with cancelRequested %v, want %q with %v",
			got[0].State, got[0].CancelRequested, j.state, mustStop)
	}
	return nil
}

func (p *runPlay) compareJournal(j *modelRun) error {
	query := job.JournalQuery{Report: job.Report{Scope: scopeOfRun(j), Ref: refOfRun(j)}}
	page, err := p.b.Jobs.Journal(p.ctx, query)
	if err != nil {
		return err
	}
	got, want := describeJournal(page.Entries, page.Now), describeJournal(j.entries, p.model.now)
	if !slices.Equal(got, want) {
		return fmt.Errorf("its journal is\n%q, want\n%q", got, want)
	}
	gotCounts := [...]int64{page.Run.Written, page.Run.Generation, page.Run.Events, page.Run.ChildrenEnded}
	if counts := [...]int64{j.written, j.generation, j.events, j.ended}; j.hasJournal() && gotCounts != counts {
		return fmt.Errorf("its written, generation, events and childrenEnded are %v, want %v", gotCounts, counts)
	}
	for i, x := range page.Entries {
		if x.Index != int64(i) {
			return fmt.Errorf("its entry %d is %+v", i, x)
		}
	}
	return nil
}

// drain finishes all jobs. It begins with the newest, so children end before their parents.
func (p *runPlay) drain() error {
	isLeft := func(j *modelRun) bool { return !j.state.Final() || j.deadLetter }
	for left := p.model.where(isLeft); len(left) > 0; left = p.model.where(isLeft) {
		if err := p.step(func() error { return p.finish(left[len(left)-1]) }); err != nil {
			return err
		}
	}
	var runs, timers int
	p.b.Engine.Locked(func() { runs, timers = p.b.Engine.State.Runs.Len(), p.b.Engine.State.Timers.Len() })
	if runs+timers > 0 {
		return fmt.Errorf("%d runs and %d timers are left", runs, timers)
	}
	return nil
}

// finish completes any running job, or else takes j one step closer to its end.
func (p *runPlay) finish(j *modelRun) error {
	switch running := p.model.where((*modelRun).isRunning); {
	case len(running) > 0:
		return p.complete(p.workerOf(running[0]))
	case j.isDeliverable():
		return p.popFrom(j.queue)
	}
	return p.retryRun(j)
}
