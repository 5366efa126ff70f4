package erase

import (
	"fmt"
	"log/slog"
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// Lead does one round of the leader's part of the erasures. Status and the log report its failures.
func (svc *Service) Lead() {
	if !svc.engine.Plans() {
		return
	}
	var released int64
	svc.engine.LockedFor(engine.TaskErase, func() { released = svc.released() })
	if released != 0 && svc.needsRecord() {
		svc.advanceLog(released)
	}
	pending, err := svc.erasures(engine.TaskErase, released, state.Never)
	if len(pending) == 0 && err == nil {
		return
	}
	failed := svc.engine.Tasks.Attempt(engine.TaskErase, func() error {
		if err != nil {
			return err
		}
		return svc.prepare(pending)
	})
	if failed != nil {
		svc.noteLeading(svc.describeFailure(failed))
	}
}

// describeFailure adds the way out of damage to the files of this node.
func (svc *Service) describeFailure(err error) string {
	text := "trying again after a failure: " + err.Error()
	switch {
	case !store.IsDamage(err) || store.IsBucketFailure(err):
		return text
	case svc.engine.Replica != nil:
		return text + `; stop this member and run "queend cluster replace"`
	}
	return text + `; stop the broker, run "queend repair", and copy what you need from quarantine/ before you start it`
}

// prepare completes the first removal, or else rewrites the objects for the first erasures of one queue and releases
// them.
func (svc *Service) prepare(pending []erasure) error {
	first := pending[0]
	svc.beginLeading(first.QueueKey)
	if first.removedAt == 0 {
		return svc.resume(first.id)
	}
	mustWait := func(x erasure) bool { return x.removedAt == 0 || x.QueueKey != first.QueueKey }
	if i := slices.IndexFunc(pending, mustWait); i > 0 {
		pending = pending[:i]
		defer engine.Notify(svc.LeadSignal)
	}
	err := svc.parts.Offloader.RewriteErased(svc.newRedactor(engine.TaskErase, pending), func(done, total int) {
		svc.noteLeading(fmt.Sprintf("rewriting offloaded objects, %d of %d done", done, total))
	})
	if err != nil {
		return fmt.Errorf("rewriting offloaded objects: %w", err)
	}
	svc.noteLeading("")
	return svc.release(pending[len(pending)-1].id)
}

// resume does the removal of an erasure whose request has not finished it.
func (svc *Service) resume(id int64) error {
	if !svc.tryRemoving() {
		return nil // the request is still at work
	}
	defer func() { <-svc.removing }()
	found, err := svc.erasures(engine.TaskErase, id-1, id) // it may have finished meanwhile
	if err == nil && found[0].removedAt == 0 {
		svc.noteLeading("removing messages")
		err = removal{svc, svc.engine.Tasks.Context, &found[0], new(Result), false}.run()
	}
	if err == nil {
		engine.Notify(svc.LeadSignal)
	}
	return err
}

func (svc *Service) beginLeading(queue state.QueueKey) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.leading, svc.leadsFor = "", queue
}

func (svc *Service) noteLeading(doing string) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.leading = doing
}

func (svc *Service) needsRecord() bool {
	waits := func(m Member) bool { return m.Reachable && m.NeedsRecord }
	return svc.Progress().NeedsRecord || slices.ContainsFunc(svc.Members(), waits)
}

// advanceLog lets the members of an idle broker drop their log. The last generation and the last shipped record always
// stay, so it takes later records, and their shipment.
func (svc *Service) advanceLog(released int64) {
	err := svc.release(released)
	if _, works := svc.parts.Shipper.Writing(); works && err == nil {
		_, err = svc.parts.Shipper.Publish(engine.WithTask(svc.engine.Tasks.Context, engine.TaskErase), false)
	}
	if err != nil && !svc.engine.Tasks.Stopping() {
		svc.engine.Tasks.LogFailure(slog.LevelWarn, "erase: the old log cannot be dropped yet", err)
	}
}
