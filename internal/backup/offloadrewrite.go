package backup

import (
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// rewriteIfDue replaces the objects that are half unused, or have held purged messages for a day (OS28). It passes over
// those that are lost, which the store reports.
func (svc *Offloader) rewriteIfDue(now int64) error {
	if now < svc.rewriteAt {
		return nil
	}
	var due []state.Object
	svc.eachObject(func(o *state.Object) bool {
		if o.Runs > 0 && (2*(o.LiveBytes+store.FileFrame) <= o.Bytes || o.PurgedAt != 0 && svc.engine.Now()-o.PurgedAt >= state.Day) {
			due = append(due, *o)
		}
		return true
	})
	rewritten := 0
	for i := range due {
		o := &due[i]
		if _, err := svc.mayUpload(); err != nil || rewritten == objectsPerStep {
			return err
		}
		if !svc.store.Files.InBucket(o.Number) || svc.store.Objects.IsLost(o.Number) {
			continue
		}
		if err := svc.rewrite(o); err != nil && !store.IsDamage(err) {
			return err
		}
		rewritten++
	}
	svc.rewriteAt = now + cleanupInterval
	return nil
}

// rewrite replaces an object by one with only its retained messages.
func (svc *Offloader) rewrite(o *state.Object) (err error) {
	var data []byte
	if svc.store.Files.InBucket(o.Number) {
		data, err = svc.store.Objects.Read(engine.WithTask(svc.engine.Tasks.Context, engine.TaskOffload), &o.ObjectInfo)
	} else {
		data, err = svc.store.Objects.ReadFile(&o.ObjectInfo)
	}
	if err != nil {
		return err
	}
	if svc.engine.Bucket == nil {
		return svc.rewriteFile(o, data)
	}
	fill := func(w *store.ObjectWriter) error { return w.AddRetained(&o.ObjectInfo, data) }
	return svc.makeObject(o.Queue, o.LiveBytes, fill)
}
