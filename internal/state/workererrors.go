package state

import (
	"slices"

	"queend"
	"queend/internal/disk/codec"
)

// MaxWorkerErrors is how many errors a cursor keeps. Every claim logs them again.
const MaxWorkerErrors = 4

// WorkerErrors are the last errors that workers have reported for messages that are not done, so
// that a dead letter gets them however the message becomes one. The newest comes first. They are
// never modified, and nil means none.
type WorkerErrors struct {
	List []WorkerError `dump:"list"`
}

// WorkerError is the error of the consecutive messages First to Last.
type WorkerError struct {
	First queend.Offset `dump:"first"`
	Last  queend.Offset `dump:"last"`
	Text  string        `dump:"text"` // may be encrypted
}

// With returns the errors after newer ones were added. If they are too many, the oldest are left out.
func (w *WorkerErrors) With(newer []WorkerError) *WorkerErrors {
	if len(newer) == 0 {
		return w
	}
	list := slices.Clone(newer)
	if w != nil {
		for _, old := range w.List {
			replaces := func(e WorkerError) bool { return e.First <= old.First && old.Last <= e.Last }
			if !slices.ContainsFunc(newer, replaces) {
				list = append(list, old)
			}
		}
	}
	return &WorkerErrors{list[:min(len(list), MaxWorkerErrors)]}
}

// after returns the errors of the messages after an offset.
func (w *WorkerErrors) after(committed queend.Offset) *WorkerErrors {
	if w == nil {
		return nil
	}
	var list []WorkerError
	for _, e := range w.List {
		if e.Last > committed {
			list = append(list, WorkerError{max(e.First, committed+1), e.Last, e.Text})
		}
	}
	if list == nil {
		return nil
	}
	return &WorkerErrors{list}
}

func (w *WorkerErrors) encode(e *codec.Encoder) {
	e.Uint(uint64(len(w.List)))
	for _, one := range w.List {
		e.Offset(one.First)
		e.Offset(one.Last)
		e.Text(one.Text)
	}
}

func decodeWorkerErrors(d *codec.Decoder) *WorkerErrors {
	w := &WorkerErrors{}
	for range d.Count(3) {
		w.List = append(w.List, WorkerError{First: d.Offset(), Last: d.Offset(), Text: d.Text()})
	}
	return w
}
