package fsck

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/segment"
)

// partitionLoss is a partition's loss to damaged runs. Offsets cannot have gaps, so all messages
// up to the last damaged run are lost.
type partitionLoss struct {
	partition   *state.Partition
	start       queend.Offset // the first retained offset before the repair
	below       queend.Offset // the end of the damaged runs
	end         queend.Offset // of those that are the only copy of their messages; 0 if there are none
	bad         []damagedRun  // the latter
	gone        []index.Run   // all runs that are dropped
	deadLetters int
}

// findLost verifies the state's segment files, then builds and applies the record that drops the
// damaged runs, and the timers that are left without a body.
func (t *restorePoint) findLost() error {
	all, err := t.lostInObjectFiles()
	if err != nil {
		return err
	}
	for _, id := range t.recovered.State.Catalog.IDs() {
		bad, err := t.damagedIn(id)
		if err != nil {
			return err
		}
		all = append(all, bad...)
	}
	byPartition := map[queend.PartitionID]*partitionLoss{}
	for _, run := range all {
		l := byPartition[run.partition.ID]
		if l == nil {
			l = &partitionLoss{partition: run.partition, start: run.partition.Start}
			byPartition[run.partition.ID] = l
		}
		if l.below = max(l.below, run.run.Last+1); !run.isSpare() {
			l.bad, l.end = append(l.bad, run), max(l.end, run.run.Last+1)
		}
	}
	rec := state.NewRecord(t.recovered.State.LastTimestamp + 1)
	for _, n := range slices.Sorted(maps.Keys(byPartition)) {
		l := byPartition[n]
		l.gone = slices.Clone(l.partition.Runs()[:l.partition.Runs().At(l.below)])
		l.addEvents(rec)
		t.lost = append(t.lost, *l)
	}
	for _, id := range t.missing {
		rec.Add(&state.FileGone{ID: id})
	}
	if !rec.Empty() {
		if err := t.recovered.Replay(t.last+1, slices.Clone(rec.Encoder.Buf)); err != nil {
			return err
		}
	}
	t.dropTimers(rec)
	if !rec.Empty() {
		t.record = rec.Encoder.Buf
	}
	return nil
}

// damagedIn returns a file's damaged runs, and adds the file to t.missing if it cannot be opened.
func (t *restorePoint) damagedIn(id queend.FileID) ([]damagedRun, error) {
	path := t.recovered.Dir.Segment(id)
	err := readSegment(path, (*segment.Reader).Verify)
	if err == nil {
		return nil, nil
	}
	if !errors.Is(err, segment.ErrDamaged) && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := readSegment(path, func(*segment.Reader) error { return nil }); err != nil {
		t.missing = append(t.missing, id)
	}
	return damagedRuns(t.recovered.State, id, path)
}

func (l *partitionLoss) addEvents(rec *state.Record) {
	if l.end > l.start {
		rec.Add(&state.LogStart{Partition: l.partition.ID, Start: l.end})
	}
	rec.Add(&state.IDsGone{Partition: l.partition.ID, Below: l.below})
	if l.partition != l.partition.Queue.DeadLetterPartition {
		return
	}
	for d := range l.partition.Queue.DeadLetters.All() {
		if d.StoredAt < l.below {
			rec.Add(&state.DeadLetterGone{ID: d.ID})
			l.deadLetters++
		}
	}
}

// text describes the loss, or returns "" if the messages had been removed or offloaded, or if they
// are the bodies of timers, which are listed one by one.
func (l *partitionLoss) text() string {
	if l.partition == l.partition.Queue.DeadLetterPartition {
		return fmt.Sprintf("queue %q: %d dead letters", l.partition.Queue.Name, l.deadLetters)
	}
	if l.end <= l.start || l.partition.Queue.Name == state.TimersQueue {
		return ""
	}
	text := fmt.Sprintf("%s: messages %d to %d", l.partition.Label(), l.start, l.end-1)
	if i := slices.IndexFunc(l.bad, func(r damagedRun) bool { return state.IsObject(r.run.File) }); i >= 0 {
		text += fmt.Sprintf(", unless you copy %s from the backup file instead", filepath.ToSlash(new(datadir.Dir).ObjectFile(l.bad[i].run.File)))
	}
	first := l.bad[0].run.First
	for _, r := range l.bad {
		first = min(first, r.run.First)
	}
	if first > l.start {
		text += fmt.Sprintf("; those from %d on are in a damaged run, those before it cannot stay without it", first)
	}
	return text
}

// planSegments copies files with dropped runs to quarantine, and moves unreadable files there.
func (r *Repair) planSegments(t *restorePoint) {
	copies := map[queend.FileID]bool{}
	for i := range t.lost {
		l := &t.lost[i]
		if text := l.text(); text != "" {
			r.Losses = append(r.Losses, text)
		}
		for _, run := range l.gone {
			copies[run.File] = true
		}
	}
	for i := range t.lostTimers {
		r.Losses = append(r.Losses, timerName(&t.lostTimers[i]))
	}
	for _, id := range t.missing {
		delete(copies, id)
		path := r.dir.Segment(id)
		if there, err := datadir.Exists(path); there || err != nil { // the step itself reports a lasting error
			r.step("move segments/"+filepath.Base(path)+" to quarantine", func() error { return r.dir.MoveToQuarantine(path) })
		}
	}
	for _, id := range slices.Sorted(maps.Keys(copies)) {
		name := filepath.Base(r.dir.Segment(id))
		if info, err := os.Stat(r.dir.Segment(id)); err == nil { // the step itself reports an error
			r.Bytes += info.Size()
		}
		r.step("keep a copy of segments/"+name+" in quarantine, to be read with queend dump", func() error {
			return r.keepCopy(name)
		})
	}
}

func (r *Repair) keepCopy(name string) error {
	from, err := os.Open(filepath.Join(r.dir.Segments(), name))
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // only read from
	to, err := os.OpenFile(filepath.Join(r.dir.Quarantine(), name+".copy"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Sync(), to.Close()); err != nil {
		return errors.Join(err, os.Remove(to.Name()))
	}
	return nil
}
