package fuzz

import (
	"cmp"
	"fmt"
	"slices"

	"queend/internal/engine"
	"queend/internal/job"
	"queend/internal/job/journal"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// onRun makes a request about a job, mostly one that has not ended for good. Without one it pushes.
func (p *runPlay) onRun(request func(*modelRun) error) error {
	mayBeOver := p.oneIn(6)
	some := p.model.where(func(j *modelRun) bool { return mayBeOver || !j.state.Final() || j.deadLetter })
	if len(some) == 0 {
		return p.push()
	}
	return request(pick(p.Rand, some...))
}

func (p *runPlay) push() error { return p.pushAs("", "j"+p.unique()) }

// pushAs pushes a job to a queue, or to any if that is "".
func (p *runPlay) pushAs(queue, id string) error {
	j, item := p.newRun(false)
	j.queue, j.id = cmp.Or(queue, j.queue), id
	item.Queue, item.TxnID = j.queue, []byte(id)
	p.note("push %v with ttlSeconds %d", j, item.Options.TTLSeconds)
	p.model.runs = append(p.model.runs, j)
	results, err := p.b.Producer.Push(p.ctx, nil, state.DefaultTenant, nil, []produce.PushItem{item})
	if err == nil && results[0].Status != produce.PushQueued {
		return fmt.Errorf("the push has %+v", results[0])
	}
	return err
}

func (p *runPlay) wait() error {
	d := runUnit * (1 + p.Int64N(2))
	p.note("wait %d s", d/second)
	p.pass(d)
	return nil
}

func (p *runPlay) maintain() error {
	p.note("maintain")
	return p.b.Maintain()
}

func (p *runPlay) send() error {
	return p.onRun(func(j *modelRun) error {
		event := job.Event{Name: "paid", ID: pick(p.Rand, "", "x", "y"), Value: []byte(p.unique())}
		p.note("send %q to %v", event.ID, j)
		number, err := p.b.Jobs.Send(p.ctx, scopeOfRun(j), refOfRun(j), event)
		if j.state.Final() && !j.deadLetter {
			return wantCode(err, engine.CodeConflict)
		}
		j.events++
		j.entries = append(j.entries, journal.Entry{
			Kind: journal.Event, Name: event.Name, ID: event.ID, Value: string(event.Value), Number: j.events,
		})
		if err == nil && number != j.events {
			return fmt.Errorf("the event has the number %d, want %d", number, j.events)
		}
		return err
	})
}

func (p *runPlay) cancel() error {
	return p.onRun(func(j *modelRun) error {
		p.note("cancel %v", j)
		j.cancel()
		_, err := p.b.Jobs.Cancel(p.ctx, scopeOfRun(j), refOfRun(j))
		return err
	})
}

func (p *runPlay) retry() error { return p.onRun(p.retryRun) }

func (p *runPlay) retryRun(j *modelRun) error {
	p.note("retry %v", j)
	_, err := p.b.Jobs.Retry(p.ctx, scopeOfRun(j), refOfRun(j), nil)
	if !j.mayGoBack() && j.state != job.Scheduled {
		return wantCode(err, engine.CodeConflict)
	}
	if j.state == job.Suspended {
		for i := range j.entries {
			j.entries[i].Until = min(j.entries[i].Until, p.model.now)
		}
	}
	j.revive()
	return err
}

func (p *runPlay) retryFrom() error {
	return p.onRun(func(j *modelRun) error {
		name, first := "unknown", p.IntN(len(j.entries)+1)
		isStep := first < len(j.entries) && j.entries[first].Kind <= journal.Children
		if isStep {
			name = j.entries[first].Name
		}
		p.note("retry %v from %s", j, name)
		_, err := p.b.Jobs.RetryFrom(p.ctx, scopeOfRun(j), refOfRun(j), name, nil)
		switch {
		case !j.mayGoBack():
			return wantCode(err, engine.CodeConflict)
		case !isStep:
			return wantCode(err, engine.CodeBadRequest)
		}
		j.forgetFrom(first)
		j.revive()
		return err
	})
}

func (p *runPlay) deleteLetter() error {
	return p.onRun(func(j *modelRun) error {
		p.note("delete the dead letter of %v", j)
		_, err := p.b.Jobs.Delete(p.ctx, scopeOfRun(j), refOfRun(j))
		if !j.deadLetter {
			return wantCode(err, engine.CodeConflict)
		}
		j.deadLetter = false
		return err
	})
}

// purge spares a queue with a running job, whose rules the model of jobs_model_test.go has.
func (p *runPlay) purge() error {
	queue := pick(p.Rand, runQueues...)
	jobs := p.model.where(func(j *modelRun) bool { return j.queue == queue })
	if slices.ContainsFunc(jobs, (*modelRun).isRunning) {
		return nil
	}
	p.note("purge %s", queue)
	for _, j := range jobs {
		if j.isDeliverable() {
			j.state = job.Skipped
		}
		j.purged = j.state.Final()
	}
	_, err := p.b.Admin.Purge(p.ctx, admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: queue})
	return err
}

func (p *runPlay) replay() error { return p.replayQueue(pick(p.Rand, runQueues...)) }

// replayQueue lets a new group read a queue, and deletes that group again. It must get no job twice, no run that is
// alive, and each run that a worker has ended (WF5).
func (p *runPlay) replayQueue(queue string) error {
	if !slices.ContainsFunc(p.workers, func(w *runWorker) bool { return w.run.queue == queue && !w.run.gone }) {
		return nil // the new group would be the only one
	}
	p.note("replay %s", queue)
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: queue, Group: "replay", Mode: "all", Batch: 100}
	seen := map[string]bool{}
	for more := true; more; {
		res, err := p.b.Consumer.Pop(p.ctx, req)
		if err != nil {
			return err
		}
		more = len(res.Messages) > 0
		for _, m := range res.Messages {
			id := string(m.TxnID)
			if _, origin := header.SplitOrigin(m.Headers); origin.TxnID != nil {
				id = string(origin.TxnID)
			}
			alive := p.model.where(func(j *modelRun) bool {
				isRun := j.written > 0 || j.state == job.Suspended
				return j.queue == queue && j.id == id && isRun && !j.state.Final()
			})
			if seen[id] || len(alive) > 0 {
				return fmt.Errorf("a new group gets a copy of %s/%s", queue, id)
			}
			seen[id] = true
		}
	}
	missed := p.model.where(func(j *modelRun) bool { return j.queue == queue && j.isReplayed() && !seen[j.id] })
	if len(missed) > 0 {
		return fmt.Errorf("a new group does not get %v", missed)
	}
	_, _, err := p.b.Admin.DeleteGroup(p.ctx, state.DefaultTenant, req.Group, &queue, true)
	return err
}

// deleteQueue creates the queue again at once, and may use one of its ids again.
func (p *runPlay) deleteQueue() error {
	queue := pick(p.Rand, runQueues...)
	p.note("delete %s", queue)
	jobs := p.model.where(func(j *modelRun) bool { return j.queue == queue })
	for _, j := range jobs {
		j.state, j.gone, j.cancelled, j.deadLetter = job.Cancelled, true, true, false
	}
	_, err := p.b.Admin.DeleteQueue(p.ctx, state.DefaultTenant, queue)
	err = cmp.Or(err, p.create(queue))
	if err != nil || len(jobs) == 0 {
		return err
	}
	return p.pushAs(queue, pick(p.Rand, jobs...).id)
}
