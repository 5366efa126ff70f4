package job

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/journal"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// recordChildren is Record for a step that pushes children (WF7).
func (svc *Service) recordChildren(ctx context.Context, held *Report, step *Step) (cancelled bool, err error) {
	step.Count = int64(len(step.Children))
	if err := checkChildren(step.Children); err != nil {
		return false, err
	}
	if err := engine.MayWait(ctx); err != nil { // it may be too much for a batch
		return false, err
	}
	size, release, err := svc.producer.AdmitItems(ctx, step.Children)
	if err != nil {
		return false, err
	}
	defer release()
	if size > produce.RecordBytes {
		return false, badRequest("the children of one step may have at most %d bytes together", produce.RecordBytes)
	}
	envelopes := svc.producer.EncryptItems(held.Tenant, step.Children)
	return svc.changeHeld(ctx, held, func(r *reader, job *heldJob) error {
		run, isNew, err := r.runForStep(job, step)
		if err != nil || !isNew {
			return err
		}
		if err := r.prepareChildren(&run, step.Children); err != nil {
			return err
		}
		err = r.pushChildren(job, &run, step, envelopes)
		if !run.Cancelled && r.State.IsCancelled(job.Partition, job.Group, job.offset) { // before it had a run
			svc.Endings.note(run.RunKey)
		}
		return err
	})
}

func checkChildren(items []produce.PushItem) error {
	if len(items) == 0 || len(items) > journal.MaxChildrenAtOnce {
		return badRequest("items must have between 1 and %d children, not %d", journal.MaxChildrenAtOnce, len(items))
	}
	for i := range items {
		if len(items[i].TxnID) > 0 || items[i].Replace {
			return badRequest("items[%d]: the broker gives a child its id, so it takes no transactionId or replace", i)
		}
	}
	return nil
}

// prepareChildren checks that a run may push some children, and creates the queues that they lack.
func (r *reader) prepareChildren(parent *state.Run, items []produce.PushItem) error {
	switch {
	case parent.Parent.Depth >= journal.MaxDepth:
		return badRequest("children may have at most %d levels", journal.MaxDepth)
	case r.State.Maintenance:
		return engine.ErrPushMaintenance
	}
	for i := range items {
		items[i].Jobs = true
		if i > 0 && items[i-1].Queue == items[i].Queue {
			continue
		}
		if err := r.checkChildQueue(parent.Tenant, items[i].Queue); err != nil {
			return err
		}
	}
	if err := r.svc.engine.Memory.CheckGrowth(items[0].Queue, len(items)); err != nil {
		return err
	}
	return r.svc.producer.EnsureJobQueues(parent.Tenant, items)
}

// checkChildQueue is checkRuns for a queue that is created if it is missing.
func (r *reader) checkChildQueue(tenant queend.ID, name string) (err error) {
	q := r.State.Queue(tenant, name)
	if q == nil {
		if q, err = r.svc.engine.PreviewJobQueue(tenant, name); err != nil {
			return err
		}
	}
	return r.checkRuns(name, q)
}

// pushChildren commits the children of a step with their runs and its entry, unless the reader must load first.
func (r *reader) pushChildren(held *heldJob, parent *state.Run, step *Step, envelopes produce.Envelopes) error {
	rec, items := r.svc.engine.Begin(), step.Children
	plan := r.svc.producer.NewPushPlan(rec, r.Lookup, parent.Tenant, step.Producer)
	plan.Size, plan.Envelopes, step.Number = len(items), envelopes, parent.Children+1
	children := make([]state.Run, len(items))
	for i := range items {
		it := &items[i]
		out, ready := plan.Add(it)
		switch {
		case !r.Needs(ready):
			return nil
		case out.Status == produce.PushFailed:
			return badRequest("items[%d]: %s", i, out.Error)
		}
		children[i] = state.Run{
			RunKey:  state.RunKey{Tenant: parent.Tenant, Queue: it.Queue, ID: out.ID},
			QueueID: r.State.Queue(parent.Tenant, it.Queue).ID, TxnID: string(out.TxnID),
			Home: state.JobHome(cmp.Or(out.Partition, it.Partition)), Scheduled: out.Status == produce.PushScheduled,
			Parent: state.Parent{
				Queue: parent.Queue, ID: parent.ID, Number: step.Number + int64(i), Depth: parent.Parent.Depth + 1,
			},
		}
		if !children[i].Scheduled {
			children[i].At = plan.AddressOf(it, &out.PushResult)
		}
	}
	if err := cmp.Or(plan.CheckRoom(), plan.CheckMemory()); err != nil {
		return finalIfNeverFits(plan, err)
	}
	plan.Finish()
	for i := range children {
		rec.Add(&state.RunSet{Run: children[i]})
	}
	parent.Children += step.Count
	if err := r.commitStep(rec, held, parent, step); err != nil {
		return err
	}
	plan.CountDelayed()
	r.svc.producer.Capacity.MakeRoom()
	if parent.Cancelled {
		r.svc.Endings.noteChildren(parent.RunKey, step.Number)
	}
	return nil
}

// finalIfNeverFits makes a worker give up children for which it would wait in vain.
func finalIfNeverFits(plan *produce.PushPlan, refusal error) error {
	if plan.NeverFits() {
		return badRequest("%v", refusal)
	}
	return refusal
}

// Children returns a page of the children of a job that have not been reported to it, in the order of their pushes.
// Those in a queue that the caller may not use are left out.
func (svc *Service) Children(ctx context.Context, scope Scope, ref Ref, after int64, limit int) (ChildPage, error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	var parent state.Run
	if err := r.findRun(&ref, &parent); err != nil {
		return ChildPage{}, cmp.Or(svc.confirm(ctx), err)
	}
	var page ChildPage
	var values valuePage
	for more := true; more; {
		var some []childStatus
		var last int64
		err := r.plan(func() error {
			some, last = r.statusOfChildren(parent.RunKey, after, min(limit, examinedPerHold))
			return nil
		})
		for i := 0; i < len(some) && err == nil; i++ {
			err = values.add(r, &some[i].status)
			page.Queues = append(page.Queues, some[i].queue)
		}
		r.release()
		if err != nil {
			return ChildPage{}, err
		}
		limit, after = limit-examinedPerHold, last
		more = last != 0 && limit > 0
	}
	page.Jobs = values.jobs
	if after != 0 {
		page.Next = strconv.FormatInt(after, 10)
	}
	return page, svc.confirm(ctx)
}

// ChildPage is a Page whose jobs are in several queues.
type ChildPage struct {
	Page
	Queues []string // one for each job
}

type childStatus struct {
	status
	queue string
}

// statusOfChildren examines n children after a number. last is the number of the last of those, or 0 if none follows.
func (r *reader) statusOfChildren(parent state.RunKey, after int64, n int) (some []childStatus, last int64) {
	var runs []state.Run
	for _, key := range r.State.ChildrenOf(parent, after+1) {
		if len(runs) == n {
			last = runs[n-1].Parent.Number
			break
		}
		run, _ := r.State.Run(key)
		runs = append(runs, run)
	}
	allowed := engine.ScopeOf(r.ctx)
	runs = slices.DeleteFunc(runs, func(run state.Run) bool { return run.Reported || !allowed.Allows(run.Queue) })
	for i, v := range r.statusOfRuns(runs) {
		v.Result = nil
		some = append(some, childStatus{v, runs[i].Queue})
	}
	return some, last
}

// statusOfRuns is statusOfRun for several, each of which notes its reads.
func (r *reader) statusOfRuns(runs []state.Run) []status {
	all := make([]status, len(runs))
	for i := range runs {
		wasReady := r.Ready
		r.Ready = true
		all[i] = r.statusOfRun(&runs[i])
		r.Needs(wasReady)
	}
	return all
}
