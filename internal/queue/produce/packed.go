package produce

import (
	"context"
	"slices"

	"queend/internal/queue/header"
	"queend/internal/state"
)

func anyPacked(items []PushItem) bool {
	return slices.ContainsFunc(items, func(it PushItem) bool { return header.IsPacked(it.Headers) })
}

// PlanPacked makes a record raise the data format, for a message that has SQS attributes in its payload (SQ22). The
// caller holds the lock.
func (svc *Service) PlanPacked(rec *state.Record) error {
	if err := svc.RequireFormat(state.FormatJobs); err != nil {
		return err
	}
	if _, found := svc.State.Rows.Get(state.PackedRow); !found {
		rec.Add(svc.State.NewRow(rec, state.PackedRow, "true", state.Never))
	}
	return nil
}

// AllowPacked is PlanPacked in a record of its own. It waits until that is durable, because the message may
// go to the spool instead of the log.
func (svc *Service) AllowPacked(ctx context.Context) error {
	var err error
	svc.Locked(func() {
		rec := svc.Begin()
		err = svc.PlanPacked(rec)
		svc.Commit(rec)
	})
	if err != nil {
		return err
	}
	return svc.AwaitAll(ctx)
}
