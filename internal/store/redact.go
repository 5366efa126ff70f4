package store

import (
	"errors"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// A merge leaves out the payloads before the start of a partition. That is not enough for an erasure: the headers stay
// with the ids, and a hidden partition has the erased messages in between those of others. While a Scrub rewrites
// files, every merge therefore redacts what it copies. A redacted message keeps its offset, id and time, so no state
// changes, and each member of a cluster does this by itself (OS42).

// Redactor says what must leave the files. Its methods are called under the lock.
type Redactor interface {
	// Covers reports whether the removed messages of a partition must go. p is nil if that has been deleted.
	Covers(q queend.QueueID, p *state.Partition) bool
	// Editor returns the Edit for the retained messages of a covered partition, or nil if they stay as they are.
	Editor(p *state.Partition) Edit
}

// Edit redacts some messages, and reports whether it has changed any. It is called without the lock.
type Edit func([]segment.Message) (changed bool, err error)

// redaction is what a Redactor wants of one partition. The zero value wants nothing.
type redaction struct {
	removed queend.Offset // messages before it lose their headers
	edit    Edit
}

// redactionOf must be called under the lock and under Merger.mu.
func (mg *Merger) redactionOf(p *state.Partition) redaction {
	if mg.redactor == nil || !mg.redactor.Covers(p.Queue.ID, p) {
		return redaction{}
	}
	return redaction{p.Start, mg.redactor.Editor(p)}
}

// concerns reports whether it may change the run that begins at an offset.
func (x *redaction) concerns(first queend.Offset) bool { return x.edit != nil || first < x.removed }

func (x *redaction) apply(msgs []segment.Message) (changed bool, err error) {
	for i := range msgs {
		if m := &msgs[i]; m.Offset < x.removed && m.Headers != nil {
			m.Headers, changed = nil, true
		}
	}
	for len(msgs) > 0 && msgs[0].Gone {
		msgs = msgs[1:]
	}
	if x.edit == nil || len(msgs) == 0 {
		return changed, nil
	}
	edited, err := x.edit(msgs)
	return changed || edited, err
}

// copy is segment.Writer.Copy with the redaction.
func (x *redaction) copy(w mergeWriter, r *segment.Reader, e segment.Entry, idsFrom, payloadFrom queend.Offset) error {
	return r.Stripes(e, idsFrom, payloadFrom, func(msgs []segment.Message) error {
		_, err := x.apply(msgs)
		for i := 0; i < len(msgs) && err == nil; i++ {
			err = w.Add(&msgs[i])
		}
		return err
	})
}

// errErased ends the search of a file.
var errErased = errors.New("the file holds erased data")

// holdsErased reports whether a live segment file must be rewritten. It reads the footer, and the runs that may need a
// redaction. The caller holds Merger.mu.
func (mg *Merger) holdsErased(id queend.FileID, pacer *Pacer) (bool, error) {
	err := mg.store.Files.use(id, func(r *segment.Reader) error {
		return inBatches(r, func(entries []segment.Entry) error {
			pacer.Rest(0)
			return mg.searchRuns(r, entries, pacer)
		})
	})
	if errors.Is(err, errErased) {
		return true, nil
	}
	return false, err
}

// searchRuns returns errErased if one of some runs holds erased data.
func (mg *Merger) searchRuns(r *segment.Reader, entries []segment.Entry, pacer *Pacer) (err error) {
	redactions := make([]redaction, len(entries))
	mg.engine.LockedFor(engine.TaskScrub, func() {
		for i := range entries {
			e := &entries[i]
			p := mg.state.Partitions.Peek(e.Partition)
			if !mg.redactor.Covers(e.Queue, p) {
				continue
			}
			if p == nil || holdsUnused(e, r.File(), p.Runs(), p.LocalStart()) {
				err = errErased
				return
			}
			redactions[i] = mg.redactionOf(p)
		}
	})
	for i := 0; i < len(entries) && err == nil; i++ {
		e, x := entries[i], &redactions[i]
		if !x.concerns(e.First) {
			continue
		}
		err = r.Stripes(e, e.First, e.First, func(msgs []segment.Message) error {
			pacer.Rest(0)
			changed, err := x.apply(msgs)
			if changed && err == nil {
				return errErased
			}
			return err
		})
	}
	return err
}

// holdsUnused reports whether an entry of a file is none of the runs of its partition, or has payloads before an
// offset.
func holdsUnused(e *segment.Entry, file queend.FileID, runs index.Runs, start queend.Offset) bool {
	i := runs.At(e.Last)
	used := i < len(runs) && runs[i].File == file && runs[i].Pos == e.Pos
	return !used || e.PayloadFrom < min(start, e.Last+1)
}

// inBatches passes the entries of a file to visit, as many at a time as one hold of the lock may examine.
func inBatches(r *segment.Reader, visit func([]segment.Entry) error) error {
	var batch []segment.Entry
	err := r.Entries(func(e segment.Entry) (err error) {
		batch = append(batch, e)
		if len(batch) == installStep {
			err = visit(batch)
			batch = batch[:0]
		}
		return err
	})
	if err != nil {
		return err
	}
	return visit(batch)
}

// ObjectHoldsErased reports whether an object has removed messages of the partitions that a Redactor covers. It reads
// only the footer.
func (mg *Merger) ObjectHoldsErased(number queend.FileID, erased Redactor) (bool, error) {
	found := false
	search := func(entries []segment.Entry) error {
		mg.engine.LockedFor(engine.TaskErase, func() {
			for i := 0; i < len(entries) && !found; i++ {
				e := &entries[i]
				p := mg.state.Partitions.Peek(e.Partition)
				if erased.Covers(e.Queue, p) {
					found = p == nil || holdsUnused(e, number, p.Cold(), p.Start)
				}
			}
		})
		return nil
	}
	mg.store.Files.Pin(number)
	defer mg.store.Files.Unpin(number)
	err := mg.store.read(number, intent{job: engine.TaskErase}, func(r *segment.Reader) error {
		return inBatches(r, search)
	})
	return found, err
}
