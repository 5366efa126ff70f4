package stream

import (
	"strings"

	"queend"
	"queend/internal/state"
)

// One hold of the lock deletes at most sweepStep rows, and one call of Sweep makes at most
// sweepSteps steps, so that a large reset does not flood the log.
const (
	sweepStep  = 512
	sweepSteps = 256
)

// discardedKey is the key of the row that lists a generation for Sweep. Its name is the tenant's
// id, followed by the namespace of the generation's rows.
func discardedKey(tenant queend.ID, generation int64) state.Key {
	return state.Key{Tenant: state.DefaultTenant, Space: discardedSpace, Name: tenant.String() + generationKey(tenant, generation).Space}
}

// discardedRows returns the prefix of the rows that a discardedKey lists.
func discardedRows(listed state.Key) state.Key {
	text, space, _ := strings.Cut(listed.Name, "\x00")
	tenant, _ := queend.ParseID(text) //nolint:errcheck // discardedKey has formatted it
	return state.Key{Tenant: tenant, Space: "\x00" + space}
}

// Sweep deletes rows that a reset has discarded.
func (svc *Service) Sweep() {
	for steps, more := 0, true; more && steps < sweepSteps && !svc.Stopping(); steps++ {
		svc.Locked(func() { more = svc.Plans() && svc.RequireFormat(state.FormatKeyed) == nil && svc.sweepOnce() })
	}
}

// sweepOnce deletes some rows of the first discarded generation, and its entry with the last of
// them. It returns false if there is none. The caller holds the lock.
func (svc *Service) sweepOnce() (found bool) {
	var listed state.Row
	for listed = range svc.State.Rows.WithPrefix(state.Key{Tenant: state.DefaultTenant, Space: discardedSpace}, "") {
		found = true
		break
	}
	if !found {
		return false
	}
	rec, deleted := svc.Begin(), 0
	for row := range svc.State.Rows.WithPrefix(discardedRows(listed.Key), "") {
		rec.Add(&state.RowGone{Key: row.Key})
		if deleted++; deleted == sweepStep {
			break
		}
	}
	if deleted < sweepStep {
		rec.Add(&state.RowGone{Key: listed.Key})
	}
	svc.Commit(rec)
	return true
}
