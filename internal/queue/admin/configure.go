package admin

import (
	"context"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// Configure is a request to set the options of a queue.
type Configure struct {
	Tenant   queend.ID
	Queue    string
	Merge    bool // keep the options that are not sent
	Settings []state.Setting
	DryRun   bool   // return the result without changing anything
	Preset   string // "jobs" sets the options for background jobs, and Settings overrule them; "": none
	// RequireKey refuses encryptionEnabled on a broker without a key, which would store plaintext (R102).
	RequireKey bool
	If         *Condition
}

func (c *Configure) sends(option string) bool {
	return slices.ContainsFunc(c.Settings, func(s state.Setting) bool { return s.Name == option })
}

// Configured is the result of Configure.
type Configured struct {
	QueueID         queend.ID
	Namespace, Task string
	Options         []state.OptionValue
	Changed         []string
	Warnings        []string
	Created         bool // the queue did not exist
}

// Configure creates a queue or sets its options atomically. An error is a *Refusal, which changed
// nothing, or a log failure.
func (svc *Service) Configure(ctx context.Context, c Configure) (Configured, error) {
	if err := engine.CheckNames(c.Queue, "", ""); err != nil {
		return Configured{}, err
	}
	svc.endJobDelays(&c)
	if err := svc.endManyDelays(ctx, &c); err != nil {
		return Configured{}, err
	}
	var out Configured
	var lsn queend.LSN
	var refused error
	var switched *state.Queue
	svc.engine.Locked(func() {
		ev, before, err := svc.planConfigure(&c)
		if err != nil {
			refused = err
			return
		}
		if !c.DryRun {
			svc.addConfigured(ev, before)
		}
		lsn = svc.engine.Commit(ev.rec)
		switched = svc.switchedSince(before)
		out = svc.configureResult(&c, ev, before)
	})
	if refused != nil {
		return Configured{}, refused
	}
	if switched != nil {
		return out, svc.convertCursors(ctx, switched)
	}
	return out, svc.engine.Await(ctx, lsn)
}

// plannedConfigure is the queue as it will be.
type plannedConfigure struct {
	rec   *state.Record
	set   *state.QueueSet
	isNew bool
}

// addConfigured adds the events of a plan to its record, if it changes anything.
func (svc *Service) addConfigured(ev *plannedConfigure, before *state.QueueSet) {
	if !ev.isNew && *ev.set == *before {
		return
	}
	ev.rec.Add(ev.set)
	if ev.isNew || ev.set.Namespace != before.Namespace || ev.set.Task != before.Task {
		svc.engine.AddLabelGroups(ev.rec, ev.set)
	}
	svc.endDelays(ev.rec, before, ev.set)
	if !ev.isNew {
		outcome.FollowOptions(svc.engine, ev.rec, svc.state.Queues[ev.set.ID], &ev.set.Options)
	}
}

// planConfigure returns the queue after and before the request.
func (svc *Service) planConfigure(c *Configure) (*plannedConfigure, *state.QueueSet, error) {
	q := svc.state.Queue(c.Tenant, c.Queue)
	if err := c.If.checkQueue(q); err != nil {
		return nil, nil, err
	}
	rec := svc.engine.Begin()
	ev := &plannedConfigure{rec: rec}
	if q != nil {
		ev.set = q.Event()
	} else {
		ev.isNew = true
		ev.set = svc.engine.AddQueue(rec, c.Tenant, c.Queue)
		ev.set.Options, ev.set.Namespace, ev.set.Task = state.DefaultOptions(), "", ""
		ev.set.Options.EncryptionEnabled = svc.state.Encrypts(c.Tenant, c.Queue) // a merge keeps that (T27)
	}
	before := *ev.set
	ev.set.Implicit = false
	if !c.Merge {
		ev.set.Options, ev.set.Namespace, ev.set.Task = state.DefaultOptions(), "", ""
		ev.set.Options.Parallel = before.Options.Parallel // SDKs that do not know it replace the options (P11)
	}
	preset, err := svc.presetOf(c)
	if err != nil {
		return nil, nil, err
	}
	for _, s := range slices.Concat(preset, c.Settings) {
		if err := ev.set.Set(&s); err != nil {
			return nil, nil, engine.Refuse(engine.CodeBadRequest, err.Error())
		}
	}
	asksForEncryption := c.sends("encryptionEnabled") && ev.set.Options.EncryptionEnabled
	if asksForEncryption && c.RequireKey && !svc.engine.Keys.HasKey {
		return nil, nil, engine.Refuse(engine.CodeBadRequest,
			"the queue cannot be encrypted, because the broker has no key (QUEEN_ENCRYPTION_KEY)")
	}
	ev.set.Options.KeepSpread(&before.Options)
	if before.Options.Spreads() && !c.sends("delivery") { // see withoutSpreading
		ev.set.Options.SpreadPartitions = before.Options.SpreadPartitions
	}
	sendsAckMode := slices.ContainsFunc(c.Settings, func(s state.Setting) bool { return s.Name == "ackMode" })
	if ev.set.Options.Parallel && !before.Options.Parallel && !sendsAckMode { // running leases keep their acks (P11)
		ev.set.Options.AckIndividually = before.Options.AckIndividually
	}
	if err := svc.checkDelivery(svc.state.Queues[ev.set.ID], ev.set); err != nil {
		return nil, nil, err
	}
	if err := svc.checkOnFailure(ev.set); err != nil {
		return nil, nil, err
	}
	if ev.isNew && svc.engine.Memory.GrowthAllowance() == 0 {
		return nil, nil, svc.engine.Memory.Refusal(c.Queue)
	}
	return ev, &before, svc.engine.Memory.CheckQueueSet(ev.set)
}

// presetOf returns the settings of Configure.Preset (P10).
func (svc *Service) presetOf(c *Configure) ([]state.Setting, error) {
	switch c.Preset {
	case "":
		return nil, nil
	case state.PresetJobs:
		return engine.JobSettings(c.Queue), nil
	}
	return nil, engine.Refuse(engine.CodeBadRequest,
		fmt.Sprintf("preset must be %q, got %.64q", state.PresetJobs, c.Preset))
}

// configureResult lists all options, the changes and the warnings (A10).
func (svc *Service) configureResult(c *Configure, ev *plannedConfigure, before *state.QueueSet) Configured {
	out := Configured{
		QueueID: ev.set.UUID, Namespace: ev.set.Namespace, Task: ev.set.Task, Created: ev.isNew,
		Options: ev.set.Values(c.Settings), Changed: state.ChangedOptions(&before.Options, &ev.set.Options),
	}
	if c.DryRun && ev.isNew {
		out.QueueID = queend.ID{}
	}
	if before.Namespace != ev.set.Namespace {
		out.Changed = append(out.Changed, "namespace")
	}
	if before.Task != ev.set.Task {
		out.Changed = append(out.Changed, "task")
	}
	out.Warnings = svc.configWarnings(c, &before.Options, &ev.set.Options)
	return out
}
