package broker

import (
	"errors"
	"fmt"
	"strconv"

	"queend/internal/engine"
	"queend/internal/state"
)

// ErrLostSetting means that a protection was on when the data was last served, and nobody has turned it off.
var ErrLostSetting = errors.New("a setting is missing")

// wasOn reports what is recorded about a protection.
func (b *Broker) wasOn(p engine.Protection) bool {
	row, found := b.Engine.State.Rows.Get(state.ProtectionRow(p.Name))
	return found && row.Value == "true"
}

func (b *Broker) checkProtections() error {
	for _, p := range b.Engine.Config.Protections {
		if p.IfLost != "" && b.wasOn(p) {
			return fmt.Errorf("%w: %s", ErrLostSetting, p.IfLost)
		}
	}
	return nil
}

// CheckProtections repeats that check of the start for the records that have been applied since.
func (r *Replica) CheckProtections() (err error) {
	r.Engine.LockedFor(engine.TaskReplica, func() { err = r.checkProtections() })
	return err
}

// recordProtections logs the protections that have changed. A member that was started before the others turned one on
// leaves that on record.
func (b *Broker) recordProtections() {
	e := b.Engine
	e.Locked(func() {
		for _, p := range e.Config.Protections {
			if p.IfLost == "" && p.On != b.wasOn(p) {
				rec := e.Begin()
				e.State.SetHiddenRow(rec, state.ProtectionRow(p.Name), strconv.FormatBool(p.On))
				e.Commit(rec)
			}
		}
	})
}
