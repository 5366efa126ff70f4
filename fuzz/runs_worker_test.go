package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// runWorker is one delivery of a job.
type runWorker struct {
	run      *modelRun
	held     job.Report
	ack      consume.AckItem
	replaced bool // by a later one
}

func (w *runWorker) holdsJob() bool { return !w.replaced && !w.run.gone && w.run.state == job.Running }

// fence returns the refusal that WF3 requires.
func (w *runWorker) fence() engine.ErrorCode {
	if w.holdsJob() {
		return ""
	}
	return engine.CodeConflict
}

func (p *runPlay) workerOf(j *modelRun) *runWorker {
	return p.workers[slices.IndexFunc(p.workers, func(w *runWorker) bool { return w.run == j && w.holdsJob() })]
}

// asWorker makes a request as a worker that holds its job, and now and then as any. Without one it pops.
func (p *runPlay) asWorker(request func(*runWorker) error) error {
	mayBeLate := p.oneIn(6)
	some := slices.DeleteFunc(slices.Clone(p.workers), func(w *runWorker) bool { return !mayBeLate && !w.holdsJob() })
	if len(some) == 0 {
		return p.pop()
	}
	return request(pick(p.Rand, some...))
}

func (p *runPlay) pop() error {
	ready := p.model.where((*modelRun).isDeliverable)
	switch {
	case p.oneIn(10):
		return p.popFrom(pick(p.Rand, runQueues...))
	case len(ready) == 0:
		return p.push()
	}
	return p.popFrom(pick(p.Rand, ready...).queue)
}

func (p *runPlay) popFrom(queue string) error {
	lease := p.delay()
	res, err := p.b.Consumer.Pop(p.ctx,
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Batch: 1, LeaseSeconds: lease / second})
	if err != nil {
		return err
	}
	ready := p.model.where(func(j *modelRun) bool { return j.queue == queue && j.isDeliverable() })
	if len(res.Messages) == 0 {
		if len(ready) > 0 && !p.model.mayHoldBack(ready) {
			return fmt.Errorf("%s delivers none of %v", queue, ready)
		}
		return nil
	}
	m := &res.Messages[0]
	i := slices.IndexFunc(ready, func(j *modelRun) bool { return j.payload == string(m.Payload) })
	if i < 0 || m.Journal != ready[i].hasJournal() {
		return fmt.Errorf("%s delivers the payload %s with journal %v, and has %v", queue, m.Payload, m.Journal, ready)
	}
	j := ready[i]
	p.note("pop %v for %d s", j, lease/second)
	for _, earlier := range p.workers {
		earlier.replaced = earlier.replaced || earlier.run == j
	}
	j.state, j.due = job.Running, p.model.now+lease
	p.workers = append(p.workers, &runWorker{
		run: j, held: job.Report{Scope: scopeOfRun(j), Ref: job.Ref{ID: m.TxnID}, Lease: res.LeaseID.String()},
		ack: consume.AckItem{TxnID: m.TxnID, Partition: m.JobHandle.String(), Lease: res.LeaseID.String(), DelayMS: -1},
	})
	return nil
}

func (p *runPlay) record() error {
	return p.asWorker(func(w *runWorker) error {
		var step job.Step
		switch step.Kind = pick(p.Rand, journal.Step, journal.Step, journal.Sleep, journal.Wait, journal.Received); {
		case step.Kind == journal.Step:
			step.Value = p.unique()
		case step.Kind == journal.Received:
			step.Number = p.Int64N(w.run.events + 1)
		case step.Kind == journal.Sleep || p.oneIn(2):
			step.DelayMS = new(p.delay() / millisecond)
		}
		if step.Kind == journal.Wait {
			step.Event = "paid"
		}
		_, err := p.write(w, &step)
		return err
	})
}

// write sends an entry, now and then with a number that is taken or after a gap. It reports whether that is recorded.
func (p *runPlay) write(w *runWorker, step *job.Step) (recorded bool, err error) {
	j, want := w.run, w.fence()
	step.Name, step.Sequence = "s"+p.unique(), max(j.written+pick(p.Rand, int64(1), 1, 1, 1, 1, 1, 1, 0, -1, 2), 1)
	if want == "" && step.Sequence > j.written+1 {
		want = engine.CodeBadRequest
	}
	p.note("record %s %s as %d of %v: %s", journal.KindNames[step.Kind], step.Name, step.Sequence, j, want)
	entry := step.Entry
	mustStop, err := p.b.Jobs.Record(p.ctx, w.held, step)
	if err == nil && mustStop != j.cancelled {
		return false, fmt.Errorf("the worker is told cancelled %v", mustStop)
	}
	if want != "" || step.Sequence <= j.written {
		return false, wantCode(err, want)
	}
	if step.DelayMS != nil {
		entry.Until = p.model.now + *step.DelayMS*millisecond
	}
	if step.Kind == journal.Children {
		entry.Number, entry.Count = j.children+1, int64(len(step.Children))
	}
	j.entries = append(j.entries, entry)
	j.written++
	return true, err
}

func (p *runPlay) pushChildren() error {
	return p.asWorker(func(w *runWorker) error {
		step := job.Step{Entry: journal.Entry{Kind: journal.Children}}
		var children []*modelRun
		for range 1 + p.IntN(3) {
			child, item := p.newRun(true)
			children, step.Children = append(children, child), append(step.Children, item)
		}
		if recorded, err := p.write(w, &step); !recorded || err != nil {
			return err
		}
		page, err := p.b.Jobs.Children(p.ctx, scopeOfRun(w.run), refOfRun(w.run), w.run.children, 100)
		if err != nil || len(page.Jobs) != len(children) {
			return cmp.Or(err, fmt.Errorf("%d of %d new children are listed", len(page.Jobs), len(children)))
		}
		for i, child := range children {
			w.run.children++
			child.id, child.parent, child.number = string(page.Jobs[i].ID), w.run, w.run.children
			p.note("  child %d is %v, %s", child.number, child, child.state)
		}
		p.model.runs = append(p.model.runs, children...)
		return nil
	})
}

// newRun returns a job without an id, and its item.
func (p *runPlay) newRun(mayDelay bool) (*modelRun, produce.PushItem) {
	j := &modelRun{queue: pick(p.Rand, runQueues...), state: job.Waiting, payload: p.unique()}
	item := produce.PushItem{Queue: j.queue, Payload: []byte(j.payload)}
	switch d := p.delay(); {
	case mayDelay && p.oneIn(6):
		j.state, j.due, item.Delay = job.Scheduled, p.model.now+d, &produce.Delay{Micros: d}
	case p.oneIn(6):
		j.expires, item.Options.TTLSeconds = p.model.now+d, int32(d/second)
	}
	return j, item
}

// suspend waits for some of a time, an event and children. The worker may not have seen the last event.
func (p *runPlay) suspend() error {
	return p.asWorker(func(w *runWorker) error {
		var s job.Suspension
		if p.oneIn(3) {
			s.Until = p.model.now + p.delay()
		}
		if p.oneIn(2) {
			s.Events = new(max(w.run.events-pick(p.Rand, int64(0), 0, 1), 0))
		}
		if w.run.children > 0 && !p.oneIn(4) {
			s.ChildrenEnded = new(pick(p.Rand, w.run.children, p.Int64N(w.run.children+1)))
		}
		p.note("suspend %v until %d, events %d, childrenEnded %d: %s", w.run, max(s.Until-startTime, 0)/millisecond,
			*cmp.Or(s.Events, new(int64(-1))), *cmp.Or(s.ChildrenEnded, new(int64(-1))), w.fence())
		got, err := p.b.Jobs.Suspend(p.ctx, w.held, s)
		return w.handBack(got, err, func() { w.run.suspend(s) })
	})
}

func (p *runPlay) restart() error {
	return p.asWorker(func(w *runWorker) error {
		payload := p.unique()
		p.note("restart %v: %s", w.run, w.fence())
		got, err := p.b.Jobs.Restart(p.ctx, w.held, []byte(payload))
		return w.handBack(got, err, func() { w.run.restart(payload) })
	})
}

// handBack compares the response to a suspension or a restart, which change applies to the model.
func (w *runWorker) handBack(got job.State, err error, change func()) error {
	if !w.holdsJob() || err != nil {
		return wantCode(err, w.fence())
	}
	if w.run.cancelled {
		w.run.leave(job.Cancelled)
	} else {
		change()
	}
	if got != w.run.state {
		return fmt.Errorf("the job is %s, want %s", got, w.run.state)
	}
	return nil
}

func (p *runPlay) ack() error {
	running := p.model.where((*modelRun).isRunning)
	if len(running) == 0 {
		return p.pop()
	}
	w := p.workerOf(pick(p.Rand, running...))
	switch p.IntN(5) {
	case 0:
		w.run.leave(job.Retrying)
		return p.acknowledge(w, consume.Failed)
	case 1, 2:
		w.run.leave(job.Failed)
		w.run.deadLetter = w.run.state == job.Failed
		return p.acknowledge(w, consume.DLQ)
	}
	return p.complete(w)
}

func (p *runPlay) complete(w *runWorker) error {
	w.run.state, w.ack.Result = job.Completed, []byte(resultOfRun(w.run))
	return p.acknowledge(w, consume.Completed)
}

func (p *runPlay) acknowledge(w *runWorker, signal consume.Signal) error {
	p.note("ack %v, which is then %s", w.run, w.run.state)
	w.ack.Signal = signal
	results, err := p.b.Consumer.Ack(p.ctx, state.DefaultTenant, "", []consume.AckItem{w.ack})
	if err == nil && !results[0].Success {
		return fmt.Errorf("the ack has %+v", results[0])
	}
	if err == nil && w.run.isReplayed() && p.oneIn(2) { // before any background work
		return p.replayQueue(w.run.queue)
	}
	return err
}
