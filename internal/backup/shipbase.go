package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"queend/internal/backup/timeline"
	"queend/internal/disk/datadir"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// baseJob is the state of the job that uploads bases and deletes what has expired.
type baseJob struct {
	known    bool          // newest is what the bucket had when this job last looked
	newest   timeline.Base // its Timeline is always set, and its Number is 0 if there is none
	logBytes int64         // position.logBytes when newest began
	prunedAt int64         // a value of Config.Now
	found    findings

	// segments holds the parts of the segment files that this broker has uploaded. These files never change, so
	// the next base need not read them again.
	segments map[string][]timeline.Part
}

// continues reports whether the log in the bucket continues the newest base. If not, the present cannot be restored.
func (j *baseJob) continues(p position) bool { return j.newest.Since >= p.since }

// restores reports whether the present can be restored from the newest base, as far as is known.
func (j *baseJob) restores(p position) bool { return j.continues(p) && j.found.base == nil }

const (
	// minLogBytes is the least log that justifies a base before a day has passed.
	minLogBytes = 1 << 30
	pruneEvery  = state.Hour
)

// BaseIfDue uploads a base if one is due. Now and then it checks the bucket, and deletes what has expired.
func (svc *Shipper) BaseIfDue() error {
	svc.basing <- struct{}{}
	defer func() { <-svc.basing }()
	p := svc.snapshot().position
	if p.lastKey == 0 || svc.engine.Tasks.Failing(engine.TaskBackupLog) {
		return nil
	}
	return svc.engine.Tasks.Attempt(engine.TaskBackupBase, func() error {
		err := svc.maintainBases(engine.WithTask(svc.engine.Tasks.Context, engine.TaskBackupBase), p)
		if errors.Is(err, errForked) { // the log's job reports that
			err = nil
		}
		return err
	})
}

func (svc *Shipper) maintainBases(ctx context.Context, p position) error {
	j := &svc.base
	now, isNew := svc.engine.Config.Now(), j.newest.Timeline != p.ID
	pruneDue := j.prunedAt == 0 || now-j.prunedAt >= pruneEvery
	checkDue := isNew || now >= j.found.dueAt || svc.checkWanted.Load()
	var unchecked error // it must not stop the bases
	// Another writer may have made the base that seems to be due, and somebody may have deleted the newest one.
	if !j.known || pruneDue || checkDue || svc.baseDue(p) {
		number := j.newest.Number
		if err := svc.findNewest(ctx, p); err != nil {
			return err
		}
		if checkDue || j.newest.Number != number {
			unchecked = svc.check(ctx, p)
		}
		if unchecked == nil {
			svc.noteBase(j.newest)
		}
	}
	if svc.baseDue(p) {
		if err := svc.makeBase(ctx); err != nil {
			return err
		}
	} else if !pruneDue {
		return unchecked
	}
	err := svc.prune(ctx)
	if j.prunedAt = 0; err == nil {
		j.prunedAt = svc.engine.Config.Now()
	}
	return cmp.Or(err, unchecked)
}

// findNewest reads the newest manifest. Status does not show it yet, because it may not have been checked.
func (svc *Shipper) findNewest(ctx context.Context, p position) error {
	j := &svc.base
	newest, err := newestBase(ctx, p.Timeline)
	if err != nil {
		return err
	}
	if j.newest.Timeline != p.ID {
		j.logBytes, j.found = 0, findings{}
	}
	seen, found := svc.snapshot().seen, j.found
	isDamaged := newest.Number != 0 && newest.Since == 0
	isMissing := seen.Timeline == p.ID && seen.Number > newest.Number
	isLost := isDamaged || isMissing
	if isLost && found.base == nil {
		found.base = lacks(errors.New("the manifest of the newest base is missing, damaged or archived"))
		found.dueAt = 0
		svc.noteFindings(found)
	}
	svc.noteNewest(newest)
	return nil
}

func (svc *Shipper) noteNewest(b timeline.Base) {
	svc.base.newest, svc.base.known = b, true
	b.Files = nil
	svc.update(func(p *progress) {
		p.newest, p.baseFails = b, svc.base.found.base != nil
		p.seen = datadir.BaseID{Timeline: b.Timeline, Number: b.Number}
	})
}

// newestBase returns the manifest with the highest number. Of a damaged one it returns only that number.
func newestBase(ctx context.Context, t timeline.Timeline) (timeline.Base, error) {
	numbers, err := t.Bases(ctx)
	if err != nil || len(numbers) == 0 {
		return timeline.Base{Timeline: t.ID}, err
	}
	number := slices.Max(numbers)
	b, err := t.ReadBase(ctx, number)
	if errors.Is(err, timeline.ErrDamaged) {
		return timeline.Base{Timeline: t.ID, Number: number}, nil
	}
	return b, err
}

// baseDue reports whether the newest base cannot be continued, or a restore from it would be slow (OS12). After the
// system clock was set back, a restore also needs a new base to find the times that it shows again.
func (svc *Shipper) baseDue(p position) bool {
	newest := &svc.base.newest
	if !svc.base.restores(p) {
		return true
	}
	setBack := slices.ContainsFunc(svc.state.Clock.Steps(), func(s state.Step) bool { return s.To < s.From && s.At > newest.Began })
	long := p.logBytes-svc.base.logBytes > max(newest.Bytes, minLogBytes)
	if newest.Began < svc.store.ScrubbedAt.Load() { // it may hold erased data (OS43)
		return true
	}
	return p.nextKey > newest.LSN+1 && (setBack || long || svc.now()-newest.Began >= state.Day)
}

// baseUrgent reports whether the present cannot be restored from the newest base. That may begin during an attempt.
func (svc *Shipper) baseUrgent() bool {
	p := svc.snapshot().position
	return p.ID != svc.base.newest.Timeline || !svc.base.restores(p)
}

// makeBase uploads the base that follows the newest one. The manifest comes last, and only when the bucket has
// accepted the log through its record. A base is therefore always a state of the history in the bucket.
func (svc *Shipper) makeBase(ctx context.Context) error {
	j := &svc.base
	before, err := svc.shipNow(ctx, true)
	if err != nil || before.ID != j.newest.Timeline {
		return err
	}
	u := &upload{ctx: ctx, timeline: before.Timeline, known: j.segments, segments: map[string][]timeline.Part{}}
	u.base = timeline.Base{Timeline: before.ID, Number: j.newest.Number + 1, Began: svc.now(), Since: before.since, Log: before.lastKey}
	if err := u.findParts(&j.newest); err != nil {
		return err
	}
	if svc.engine.Replica == nil && j.continues(before) { // otherwise the same name may have been that of another file
		u.earlier = j.newest.Files
	}
	if err := svc.store.Base(ctx, u, svc.baseUrgent); err != nil {
		return err
	}
	j.segments = u.segments
	after, err := svc.shipNow(ctx, false)
	if err != nil {
		return err
	}
	if after.ID != before.ID || after.since != before.since {
		return errors.New("the log was interrupted while the base was uploaded")
	}
	if err := before.CreateBase(ctx, u.base); err != nil {
		if j.known = false; errors.Is(err, objstore.ErrExists) {
			return nil
		}
		return err
	}
	j.logBytes = before.logBytes
	svc.noteNewest(u.base)
	svc.noteBase(u.base)
	if found := j.found; found.base != nil {
		found.base = nil
		svc.noteFindings(found)
	}
	svc.engine.Config.Log.Info("backup: a base is complete", "number", u.base.Number, "lsn", u.base.LSN, "bytes", u.base.Bytes, "uploaded", u.uploaded)
	return nil
}

// upload is the store.BackupSink of one base.
type upload struct {
	ctx      context.Context
	timeline timeline.Timeline
	base     timeline.Base
	uploaded int64 // bytes

	parts           map[string]timeline.Part   // those that the base may name, by their sums
	lost            map[string]timeline.Part   // those of the previous base that the bucket lacks, likewise
	known, segments map[string][]timeline.Part // baseJob.segments before and after this base
	earlier         []timeline.File            // those of the previous base, which can stand in for damaged ones
}

// findParts lists the parts that need no upload: those of the previous base, and those of earlier attempts (OS13).
func (u *upload) findParts(previous *timeline.Base) error {
	named := previous.Parts()
	u.parts, u.lost = map[string]timeline.Part{}, map[string]timeline.Part{}
	err := u.timeline.ReadableParts(u.ctx, func(p timeline.Part, base uint64) {
		if named[p] || base == u.base.Number {
			u.parts[p.Sum()] = p
			delete(named, p)
		}
	})
	for p := range named {
		u.lost[p.Sum()] = p
	}
	return err
}

func (u *upload) Begin(m store.Moment) error {
	u.base.LSN, u.base.Time, u.base.Bytes = m.LSN, m.Time.UnixMicro(), m.Bytes
	return nil
}

func (u *upload) Add(name string, size int64, r io.Reader) (err error) {
	parts := u.known[name]
	if !u.has(parts) {
		parts, err = u.send(name, size, r)
	}
	if err != nil {
		i := slices.IndexFunc(u.earlier, func(f timeline.File) bool { return f.Name == name })
		if !store.IsDamage(err) || i < 0 || !u.has(u.earlier[i].Parts) {
			return fmt.Errorf("%s: %w", name, err)
		}
		parts, err = u.earlier[i].Parts, fmt.Errorf("%w; %w", err, store.ErrHasCopy)
	}
	if isSegment(name) {
		u.segments[name] = parts
	}
	u.base.Files = append(u.base.Files, timeline.File{Name: name, Parts: parts})
	return err
}

// has reports whether the parts of a file are known, and all in the bucket.
func (u *upload) has(parts []timeline.Part) bool {
	return parts != nil && !slices.ContainsFunc(parts, func(p timeline.Part) bool { return u.parts[p.Sum()] != p })
}

// send uploads the parts of a file that the bucket lacks. It verifies a segment file first, because otherwise the
// bases with a sound copy would expire in favour of ones that cannot be restored.
func (u *upload) send(name string, size int64, r io.Reader) (parts []timeline.Part, err error) {
	file, unverified := r.(io.ReaderAt)
	unverified = unverified && isSegment(name)
	for left := size; left > 0; left -= timeline.PartBytes {
		data := make([]byte, min(left, timeline.PartBytes)) // an upload that has failed may still read the last one
		if _, err := io.ReadFull(r, data); err != nil || u.ctx.Err() != nil {
			return nil, errors.Join(err, u.ctx.Err())
		}
		sum := timeline.Sum(data)
		if u.parts[sum] == "" {
			if unverified {
				if err := verifySegment(file, size); err != nil {
					return nil, err
				}
			}
			part := cmp.Or(u.lost[sum], timeline.NewPart(u.base.Number, sum)) // its old name mends the older bases too
			if err := u.timeline.PutPart(u.ctx, part, data); err != nil {
				return nil, err
			}
			unverified, u.parts[sum], u.uploaded = false, part, u.uploaded+int64(len(data))
		}
		parts = append(parts, u.parts[sum])
	}
	return parts, nil
}

func isSegment(name string) bool {
	return strings.HasPrefix(name, "segments/") || strings.HasPrefix(name, "cold/")
}

func verifySegment(file io.ReaderAt, size int64) error {
	r, err := segment.NewReader(file, size)
	if err != nil {
		return err
	}
	return r.Verify()
}
