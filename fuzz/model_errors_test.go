package fuzz

import (
	"maps"
	"slices"

	"queend/internal/queue/consume"
)

// mErrors are the errors that a cursor remembers, the newest first (A5).
type mErrors []mError

// mError is the error of consecutive messages.
type mError struct {
	first, last int
	text        string
}

const maxErrors = 4

func (all *mErrors) keep(wanted func(mError) bool) *mErrors {
	var kept mErrors
	if all != nil {
		kept = slices.DeleteFunc(slices.Clone(*all), func(e mError) bool { return !wanted(e) })
	}
	if len(kept) == 0 {
		return nil
	}
	return &kept
}

func (r *mCursor) lastError(off int) string {
	if found := r.errors.keep(func(e mError) bool { return e.first <= off && off <= e.last }); found != nil {
		return (*found)[0].text
	}
	return ""
}

// noteErrors adds the errors of the messages that a call hands back to r.
func (w *walk) noteErrors(r *mCursor) {
	var all mErrors
	for _, off := range slices.Sorted(maps.Keys(w.verdicts)) {
		switch v, n := w.verdicts[off], len(all); {
		case off <= w.cursor || v.signal == consume.Completed || v.text == "":
		case n > 0 && all[n-1].last == off-1 && all[n-1].text == v.text:
			all[n-1].last = off
		default:
			all = append(all, mError{off, off, v.text})
		}
	}
	all = all[:min(len(all), maxErrors)]
	older := r.errors.keep(func(old mError) bool {
		first := max(old.first, w.r.committed+1)
		return !slices.ContainsFunc(all, func(e mError) bool { return e.first <= first && old.last <= e.last })
	})
	if older != nil {
		all = append(all, *older...)
	}
	r.errors = new(all[:min(len(all), maxErrors)])
}
