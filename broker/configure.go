package broker

import (
	"context"

	"queend"
)

// maxOptionSeconds keeps sums of instants and options far from overflow.
const maxOptionSeconds = 1 << 40

// Configure is a request to set the options of a queue.
type Configure struct {
	Tenant   queend.ID
	Queue    string
	Merge    bool // keep what is not sent
	Settings []Setting
}

// Configured is the answer.
type Configured struct {
	QueueID         queend.ID
	Namespace, Task string
	Options         []OptionValue
	Changed         []string
	Warnings        []string
}

// Configure creates a queue or sets its options, at once and whole. Errors
// are a *Refusal, which changed nothing, or a failure of the log.
func (svc *adminService) Configure(ctx context.Context, c Configure) (Configured, error) {
	if err := checkNames(c.Queue, "", ""); err != nil {
		return Configured{}, err
	}
	if err := svc.endManyDelays(ctx, &c); err != nil {
		return Configured{}, err
	}
	var out Configured
	var lsn queend.LSN
	var refused error
	svc.locked(func() {
		ev, before, err := svc.planConfigure(&c)
		if err != nil {
			refused = err
			return
		}
		rec := ev.rec
		if ev.changed(before) {
			rec.add(ev.set)
			if ev.isNew || ev.set.namespace != before.namespace || ev.set.task != before.task {
				svc.addLabelGroups(rec, ev.set)
			}
			svc.endDelays(rec, before, ev.set)
		}
		lsn = svc.commit(rec)
		out = svc.configured(&c, ev, before)
	})
	if refused != nil {
		return Configured{}, refused
	}
	return out, svc.await(ctx, lsn)
}

// plannedConfigure is the queue as it will be.
type plannedConfigure struct {
	rec   *record
	set   *queueSet
	isNew bool
}

func (ev *plannedConfigure) changed(before *queueSet) bool {
	return ev.isNew || *ev.set != *before
}

// planConfigure resolves what is sent against the queue as it is.
func (svc *adminService) planConfigure(c *Configure) (*plannedConfigure, *queueSet, error) {
	rec := svc.begin()
	ev := &plannedConfigure{rec: rec}
	if q := svc.state.queue(c.Tenant, c.Queue); q != nil {
		ev.set = q.event()
	} else {
		ev.isNew = true
		ev.set = svc.addQueue(rec, c.Tenant, c.Queue)
		ev.set.options, ev.set.namespace, ev.set.task = DefaultOptions(), "", ""
	}
	before := *ev.set
	ev.set.implicit = false
	if !c.Merge {
		ev.set.options, ev.set.namespace, ev.set.task = DefaultOptions(), "", ""
	}
	for i := range c.Settings {
		if err := applySetting(ev.set, &c.Settings[i]); err != nil {
			return nil, nil, err
		}
	}
	return ev, &before, nil
}

// applySetting puts one setting into the planned queue.
func applySetting(v *queueSet, s *Setting) error {
	switch s.Name {
	case "namespace":
		v.namespace = s.Text
		return nil
	case "task":
		v.task = s.Text
		return nil
	}
	defaults := DefaultOptions()
	for _, o := range optionTable {
		if o.name != s.Name {
			continue
		}
		switch {
		case o.toggle != nil && s.Null:
			*o.toggle(&v.options) = *o.toggle(&defaults)
		case o.toggle != nil:
			*o.toggle(&v.options) = s.Bool
		case s.Null:
			*o.number(&v.options) = *o.number(&defaults)
		default:
			n, err := checkNumber(s)
			if err != nil {
				return err
			}
			*o.number(&v.options) = n
		}
	}
	return nil
}

// checkNumber refuses or clamps a number (docs/rules.md, S20).
func checkNumber(s *Setting) (int64, error) {
	switch s.Name {
	case "dedupWindowSeconds":
		return min(max(s.Int, 0), maxOptionSeconds), nil
	case "minPopWaitTime":
		return min(max(s.Int, 0), maxPopTimeoutMS), nil
	}
	if s.Int < 0 {
		return 0, refuse(CodeBadRequest, s.Name+" must not be negative")
	}
	return min(s.Int, maxOptionSeconds), nil
}

// configured completes the answer: every option resolved, what changed (A10).
func (svc *adminService) configured(c *Configure, ev *plannedConfigure, before *queueSet) Configured {
	out := Configured{
		QueueID: ev.set.uuid, Namespace: ev.set.namespace, Task: ev.set.task,
		Options: ev.set.values(c.Settings), Changed: changedOptions(&before.options, &ev.set.options),
	}
	if before.namespace != ev.set.namespace {
		out.Changed = append(out.Changed, "namespace")
	}
	if before.task != ev.set.task {
		out.Changed = append(out.Changed, "task")
	}
	out.Warnings = svc.configWarnings(c, &before.options, &ev.set.options)
	return out
}
