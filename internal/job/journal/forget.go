package journal

import "slices"

// Before returns a journal without the step of a name and all that workers have recorded after it (WF8). The ends of
// children go with the step that has pushed them.
func Before(entries []Entry, name string) (kept []Entry, found bool) {
	first := slices.IndexFunc(entries, func(x Entry) bool { return x.Kind <= Children && x.Name == name })
	if first < 0 {
		return nil, false
	}
	kept = slices.Clone(entries[:first])
	var lastChild int64
	for i := range kept {
		if x := &kept[i]; x.Kind == Children {
			lastChild = x.Number + x.Count - 1
		}
	}
	for _, x := range entries[first:] {
		isKeptChild := x.Kind == Child && x.Number <= lastChild
		if x.Kind == Event || isKeptChild {
			kept = append(kept, x)
		}
	}
	return kept, true
}

// Untaken returns the events of a journal that no wait has taken, without those that repeat an id (WF8).
func Untaken(entries []Entry) (events []Entry) {
	taken, ids := map[int64]bool{}, map[string]bool{}
	for i := range entries {
		if entries[i].Kind == Received {
			taken[entries[i].Number] = true
		}
	}
	for _, x := range entries {
		if x.Kind != Event {
			continue
		}
		if !taken[x.Number] && !ids[x.ID] {
			events = append(events, x)
		}
		ids[x.ID] = x.ID != ""
	}
	return events
}

// ErasedUntil returns the time up to which the data of a partition is erased, or 0.
type ErasedUntil func(queue, partition string) int64

// Redact takes the values and errors of erased children out of some entries, and reports whether they had any (WF9).
func Redact(entries []Entry, erasedUntil ErasedUntil) (changed bool) {
	for i := range entries {
		x := &entries[i]
		hasData := x.Kind == Child && len(x.Value)+len(x.Error) > 0
		if hasData && x.At <= erasedUntil(x.Queue, x.Partition) {
			x.Value, x.Error, x.Omitted, changed = "", "", true, true
		}
	}
	return changed
}
