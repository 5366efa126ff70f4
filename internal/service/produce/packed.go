package produce

import (
	"context"
	"slices"

	"queend/internal/base/sqsheader"
	"queend/internal/core/state"
)

func anyPacked(items []PushItem) bool {
	return slices.ContainsFunc(items, func(it PushItem) bool { return sqsheader.IsPacked(it.Headers) })
}

// allowPacked raises the data format if an item has SQS attributes in its payload (SQ22). It waits until that is
// durable, because the item may go to the spool instead of the log.
func (svc *Service) allowPacked(ctx context.Context, items []PushItem) error {
	if !anyPacked(items) {
		return nil
	}
	if err := svc.RequireFormat(state.FormatJobs); err != nil {
		return err
	}
	svc.Locked(func() {
		if _, found := svc.State.Rows.Get(state.PackedRow); !found {
			rec := svc.Begin()
			rec.Add(svc.State.NewRow(rec, state.PackedRow, "true", state.Never))
			svc.Commit(rec)
		}
	})
	return svc.AwaitAll(ctx)
}
