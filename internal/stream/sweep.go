package stream

import (
	"iter"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// One hold of the lock deletes at most sweepStep rows, and one call of Sweep makes at most
// sweepSteps steps, so that a large reset does not flood the log. A step that finds nothing to delete
// counts for more, so that a walk over many live partitions takes little of the CPU.
const (
	sweepStep         = 512
	sweepSteps        = 256
	fruitlessStepCost = 15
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

// Sweep deletes the rows that a reset has discarded, and those of deleted partitions.
func (svc *Service) Sweep() {
	orphans := 0
	for steps, more := 0, true; more && steps < sweepSteps && !svc.engine.Tasks.Stopping(); steps++ {
		svc.engine.LockedFor(engine.TaskSweep, func() {
			svc.reads.rotate(svc.engine.Now())
			more = svc.engine.Plans()
			if more && !svc.sweepDiscarded() {
				var deleted int
				deleted, more = svc.walkOrphans()
				orphans += deleted
				if deleted == 0 {
					steps += fruitlessStepCost
				}
			}
		})
	}
	if orphans > 0 {
		svc.engine.Config.Log.Info("stream state of deleted partitions removed", "rows", orphans)
	}
}

// sweepDiscarded deletes some rows of the first discarded generation, and its entry with the last of
// them. It returns false if there is none. The caller holds the lock.
func (svc *Service) sweepDiscarded() (found bool) {
	listed, found := first(svc.state.Rows.WithPrefix(state.Key{Tenant: state.DefaultTenant, Space: discardedSpace}, ""))
	if !found {
		return false
	}
	rec := svc.engine.Begin()
	if _, all := svc.deleteRows(rec, discardedRows(listed.Key), sweepStep); all {
		rec.Add(&state.RowGone{Key: listed.Key})
	}
	svc.engine.Commit(rec)
	return true
}

// deleteRows adds the deletion of at most limit rows with a prefix to a record.
func (svc *Service) deleteRows(rec *state.Record, prefix state.Key, limit int) (deleted int, all bool) {
	for row := range svc.state.Rows.WithPrefix(prefix, "") {
		if deleted == limit {
			return deleted, false
		}
		rec.Add(&state.RowGone{Key: row.Key})
		deleted++
	}
	return deleted, true
}

func first(rows iter.Seq[state.Row]) (row state.Row, found bool) {
	for row := range rows {
		return row, true
	}
	return row, false
}
