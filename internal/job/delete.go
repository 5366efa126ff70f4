package job

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/state"
)

// DeletedLetter describes the dead letter that Delete has removed.
type DeletedLetter struct {
	ID               queend.ID
	Group, Partition string
}

// Delete removes the dead letter of a job, which stays failed (J7). It may run within a commit batch.
func (svc *Service) Delete(ctx context.Context, scope Scope, ref Ref) (gone DeletedLetter, err error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	err = r.planJob(&ref, func() error {
		v, err := r.lookUp(&ref)
		switch {
		case err != nil || !r.Ready || r.Err != nil:
			return err
		case v.DeadLetter.IsZero():
			return conflict("job %.200q is %s, and has no dead letter to delete", ref.ID, v.State)
		}
		gone = DeletedLetter{ID: v.DeadLetter, Group: v.letterGroup, Partition: v.Current.Partition}
		rec := svc.engine.Begin()
		rec.Add(&state.DeadLetterGone{ID: gone.ID})
		svc.engine.Commit(rec)
		return nil
	})
	if err != nil {
		return gone, cmp.Or(svc.confirm(ctx), err)
	}
	return gone, svc.engine.AwaitAll(ctx)
}
