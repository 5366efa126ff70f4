package transfer

import (
	"encoding/json"
	"slices"

	"queend"
	"queend/api/wire"
	"queend/client"
	"queend/internal/backup/restore"
	"queend/internal/state"
)

// undoCounts is what a change has removed.
type undoCounts struct {
	Messages    int            `json:"messages"`
	Pending     map[string]int `json:"pending"` // of those, by the group that has yet to get them
	DeadLetters int            `json:"deadLetters"`
	Timers      int            `json:"timers"`
}

// undoFilter reduces the export of the moment before a change to what that has removed, and counts it.
type undoFilter struct {
	*source
	onlySettings bool           // options, flow policies and groups
	onlyCounts   bool           // the export is not written
	liveGroups   []client.Group // of the queue in the running broker
	originals    originals      // with onlyCounts, it gets the messages of an overtaken source

	seeks   map[string][]seek       // of the inherited groups, between the last deletion and the change
	leftOut map[restore.Lineage]int // of Loss.Removed

	// From the line of the queue:
	options struct {
		DedupWindowSeconds int64
		EncryptionEnabled  bool
		Delivery           string
	}

	ciphertexts int // timers that it has encrypted, and that no key decrypts
	counts      undoCounts
}

func newUndoFilter(s *source) *undoFilter {
	return &undoFilter{
		source: s, seeks: map[string][]seek{}, leftOut: map[restore.Lineage]int{},
		counts: undoCounts{Pending: map[string]int{}},
	}
}

// lostMessagesOf reports whether the export must read a partition.
func (f *undoFilter) lostMessagesOf(partition string) bool {
	p := f.loss.Partitions[partition]
	purged := p != nil && p.Purged
	removed := purged || f.deletes()
	return removed && !f.onlySettings
}

// lostMessage reports whether the change has removed a message. offset may be nil.
func (f *undoFilter) lostMessage(partition string, offset *int64) bool {
	if !f.lostMessagesOf(partition) {
		return false
	}
	if f.deletes() {
		return true
	}
	return offset != nil && queend.Offset(*offset) < f.loss.Partitions[partition].Start
}

// admit reports whether a line stays in the export, and may add to it.
func (f *undoFilter) admit(v *exportLine) bool {
	if f.isErased(v) {
		return false
	}
	lostRest := f.deletes() && !f.onlySettings
	switch v.Kind {
	case "queue":
		f.noteQueue(v)
		return f.deletes() || v.Merge // such a line keeps the messages of timers encrypted
	case "group", "filteredGroup":
		if _, inherited := f.inherited[v.Group]; inherited {
			v.Cursors = nil // they would pass what it has missed, and the messages say what it has completed
		}
	case "message":
		return f.admitMessage(v)
	case "deadLetter":
		if lostRest {
			f.counts.DeadLetters++
		}
		return lostRest
	case "job":
		lostSome := v.Job.Ranges != nil && f.lostMessage(v.Job.Partition, &v.Job.Ranges[0][0])
		return lostRest || lostSome || f.lostMessage(v.Job.Partition, v.Job.Offset) || f.lostTimer(v.Job.TimerKey)
	case "run":
		return lostRest || f.lostTimer(v.Key)
	case "timer":
		return f.admitTimer(v)
	}
	return f.deletes()
}

func (f *undoFilter) noteQueue(v *exportLine) {
	_ = json.Unmarshal(v.Options, &f.options) //nolint:errcheck // this program has written them
	if f.groups != nil {
		return // an import may be reading the source
	}
	f.dedupFrom, f.groups = f.moment.UnixMicro()-f.options.DedupWindowSeconds*state.Second, map[string]string{}
	for _, g := range v.Groups {
		f.groups[g.Name] = g.Start
	}
}

// isErased reports whether a line has data of a partition that was erased since the change.
func (f *undoFilter) isErased(v *exportLine) bool {
	partition := v.Partition
	if v.Job != nil {
		partition = v.Job.Partition
	} else if !slices.Contains([]string{"message", "deadLetter", "run", "timer"}, v.Kind) {
		return false
	}
	return slices.ContainsFunc(f.erasures,
		func(c *change) bool { return c.erases(partition, f.options.Delivery == "parallel") })
}

// lostTimer is false for a timer that has outlived the change, because that is pending, has fired or was cancelled on
// purpose.
func (f *undoFilter) lostTimer(key string) bool {
	return f.loss.Timers[key] && f.mayCancelTimers() && !f.onlySettings
}

func (f *undoFilter) admitTimer(v *exportLine) bool {
	if !f.lostTimer(v.Key) {
		return false
	}
	f.counts.Timers++
	if v.Encrypted && f.options.EncryptionEnabled {
		f.ciphertexts++
	}
	return true
}

func (f *undoFilter) admitMessage(v *exportLine) bool {
	if _, inherited := f.inherited[v.OnlyGroup]; inherited {
		f.given[lineageOf(v.OriginalID, v.Partition, v.TransactionID, v.OnlyGroup)] = true
	}
	if !f.lostMessage(v.Partition, v.Offset) {
		return false
	}
	if f.onlyCounts && f.overtaken != never {
		f.originals.add(v, f.number)
	}
	v.Done = slices.Concat(v.Done, f.lateGroups(v), f.newGroups(v))
	v.Done = slices.DeleteFunc(v.Done, func(group string) bool { return f.hasMissed(group, v) })
	slices.Sort(v.Done)
	v.Done = slices.Compact(v.Done)
	f.counts.Messages++
	for g := range f.groups {
		isForGroup := v.OnlyGroup == "" || v.OnlyGroup == g
		if isForGroup && !slices.Contains(v.Done, g) {
			f.counts.Pending[g]++
		}
	}
	return !f.wasRestoredAndRemoved(v)
}

func (f *undoFilter) wasRestoredAndRemoved(v *exportLine) bool {
	key := restore.LineageOf(v.OriginalID, v.Partition, v.TransactionID)
	if f.leftOut[key] == f.loss.Removed[key] {
		return false
	}
	f.leftOut[key]++
	return true
}

// lateGroups returns the groups that have completed a message after the restored moment.
func (f *undoFilter) lateGroups(v *exportLine) (groups []string) {
	p := f.loss.Partitions[v.Partition]
	if p == nil {
		return nil
	}
	at := queend.Offset(*v.Offset)
	for group, done := range p.Completed {
		if (&state.Marks{Done: done}).IsDone(at) {
			groups = append(groups, group)
		}
	}
	return groups
}

// newGroups returns the groups that have registered since the change, and would not have got a message without it.
func (f *undoFilter) newGroups(v *exportLine) (groups []string) {
	for i := range f.liveGroups {
		g := &f.liveGroups[i]
		start := microsOf(wire.OrZero(g.SubscriptionTimestamp))
		if _, existed := f.groups[g.Name]; !existed && start > microsOf(v.Time) {
			groups = append(groups, g.Name)
		}
	}
	return groups
}

// hasMissed reports whether a group has passed a message only because an earlier deletion has made it register anew.
func (f *undoFilter) hasMissed(group string, v *exportLine) bool {
	start, inherited := f.inherited[group]
	if !inherited || microsOf(start) > microsOf(v.Time) {
		return false
	}
	if _, existed := f.groups[group]; !existed {
		return true
	}
	rec := client.Record{Offset: *v.Offset, Time: v.Time}
	sought := slices.ContainsFunc(f.seeks[group], func(s seek) bool { return s.reaches(v.Partition, &rec) })
	given := f.given[lineageOf(v.OriginalID, v.Partition, v.TransactionID, group)]
	return slices.Contains(v.MissedBy, group) && !sought && !given
}
