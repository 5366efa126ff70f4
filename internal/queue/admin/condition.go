package admin

import (
	"crypto/sha256"
	"fmt"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Condition makes a change depend on what its caller has seen. The service derives a tag from the settings that
// the request would replace, and tests it in the same hold of the lock as the change. A nil Condition always holds.
type Condition struct {
	// Holds decides whether the request goes on. Its tag is "" if the subject does not exist. It may be nil.
	Holds func(tag string) bool
	// Tag is set to what the request has found, before any change.
	Tag string
}

// check returns the refusal for a subject whose tag is not the expected one. The caller holds the lock.
func (c *Condition) check(subject, tag string) error {
	if c == nil {
		return nil
	}
	c.Tag = tag
	switch {
	case c.Holds == nil || c.Holds(tag):
		return nil
	case tag == "":
		return engine.Refuse(engine.CodePreconditionFailed, subject+" no longer exists")
	}
	return engine.Refuse(engine.CodePreconditionFailed, subject+" has changed since it was read")
}

// tagOf digests values that contain no pointers.
func tagOf(values ...any) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%#v", values))
	return fmt.Sprintf("%x", sum[:12])
}

// checkQueue tests the options of a queue, which may be nil. Its id tells it from an earlier one of its name.
func (c *Condition) checkQueue(q *state.Queue) error {
	if q == nil {
		return c.check("the queue", "")
	}
	return c.check("the queue", tagOf(q.UUID, q.Namespace, q.Task, q.Options))
}

// checkGroup tests what a seek would undo: the deletion of a group or of its cursors, and another seek. Acks do
// not count, or a group with a worker could never be moved.
//
// started is Dispatcher.Started. No log has the times of seeks, so a start or a new leader must change the tag.
func (c *Condition) checkGroup(g *state.Group, started int64) error {
	if g == nil {
		return c.check("the group", "")
	}
	return c.check("the group", tagOf(g.Queue.UUID, g.ID, g.Created, g.Popped, delivery.Of(g).SoughtAt, started))
}

// checkFilter tests the filter of a group.
func (c *Condition) checkFilter(g *state.Group) error {
	if g.Filter == nil {
		return c.check("the filter", "")
	}
	return c.check("the filter", tagOf(g.Queue.UUID, g.ID, g.Created, g.Filter.Canonical()))
}

// checkFlow tests the policy of a group and its overrides, which a removal takes with it. Having no policy has a tag
// too, so that a first one is not left behind for a group that was deleted meanwhile. For started, see checkGroup.
func (c *Condition) checkFlow(q *state.Queue, group string, started int64) error {
	values := []any{q.UUID}
	if g := q.Groups[group]; g != nil {
		values = append(values, g.ID, g.Created)
	}
	if f := q.Flows[group]; f != nil {
		values = append(values, *f.Policy, delivery.OfFlow(f).OverriddenAt, started)
	}
	return c.check("the group or its flow policy", tagOf(values...))
}

// checkOverride tests the override of a key. Its pause does not count, because an override leaves that.
func (c *Condition) checkOverride(f *state.Flow, key string) error {
	override := f.Key(key).Override
	if override == (state.KeyLimits{}) {
		return c.check("the override", "")
	}
	return c.check("the override", tagOf(f.Queue.UUID, override))
}
