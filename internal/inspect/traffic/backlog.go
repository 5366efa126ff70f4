package traffic

import "queend/internal/state"

// Backlog returns the last backlog that was sampled in the bucket, if there is one.
func (p *TrafficPoint) Backlog() (messages int64, sampled bool) { return p.backlog - 1, p.backlog > 0 }

// Merge adds a later part of the bucket to p. Counts add up, but a backlog replaces an earlier one.
func (p *TrafficPoint) Merge(later *TrafficPoint) {
	p.Add(&later.Traffic)
	if later.backlog > 0 {
		p.backlog = later.backlog
	}
}

// NoteChange records that the backlog of a queue, or anything else that is measured by a walk over
// its partitions, may have changed.
func NoteChange(q *state.Queue) { Of(q).Changes++ }

// activeBucket returns the newest bucket if it is of this minute or the one before, or is not in the
// history yet. Otherwise it returns nil.
func (d *Queue) activeBucket(now int64) *TrafficPoint {
	if n := len(d.Minutes); n > 0 && (now-d.Minutes[n-1].At < 2*state.Minute || len(d.unsaved) > 0) {
		return &d.Minutes[n-1]
	}
	return nil
}

// KnownBacklog returns the last sample of a queue's backlog, and whether nothing has changed since.
func KnownBacklog(q *state.Queue) (messages int64, current bool) {
	d := Of(q)
	return d.backlog - 1, d.backlog > 0 && d.sampled == d.Changes
}

// WantsBacklog reports whether a queue's backlog should be sampled: the queue has changed since the
// last sample, or has new traffic without a sample. An idle queue therefore costs no work and takes
// no space in the history.
func WantsBacklog(q *state.Queue, now int64) bool {
	d := Of(q)
	active := d.activeBucket(now)
	return d.sampled != d.Changes || active != nil && active.backlog == 0
}

// NoteBacklog records a sample that was begun when Queue.Changes had the given value. It goes into
// the bucket of the traffic that led to it, so that a queue does not seem active for a minute more.
func (r *Recorder) NoteBacklog(q *state.Queue, changes uint64, messages int64) {
	d, now := Of(q), r.engine.Now()
	same := d.backlog == messages+1
	d.sampled, d.backlog = changes, messages+1
	sample := TrafficPoint{At: now - now%state.Minute, backlog: d.backlog}
	if active := d.activeBucket(now); active != nil {
		sample.At, same = active.At, active.backlog == sample.backlog
	}
	if same {
		return
	}
	BucketAt(&d.Minutes, sample.At, MinutesKept).Merge(&sample)
	if unsaved := r.unsavedAt(q, sample.At); unsaved != nil {
		unsaved.Merge(&sample)
	}
}

// NoteMeasured records a backlog that was measured for a report. It does not enter the history.
func NoteMeasured(q *state.Queue, changes uint64, messages int64) {
	d := Of(q)
	d.measured, d.reported = changes, messages+1
}

// LatestBacklog returns the newer of a queue's last sample and its last measurement, or nil.
func LatestBacklog(q *state.Queue) *int64 {
	switch d := Of(q); {
	case d.reported > 0 && (d.backlog == 0 || d.measured >= d.sampled):
		return new(d.reported - 1)
	case d.backlog > 0:
		return new(d.backlog - 1)
	}
	return nil
}

// BacklogAt returns the backlog of a queue at a time, or nil if memory does not know it.
func BacklogAt(q *state.Queue, at int64) *int64 {
	if q.Created >= at {
		return new(int64(0))
	}
	minutes := Of(q).Minutes
	later := len(Since(minutes, at))
	for i := len(minutes) - later - 1; i >= 0; i-- {
		if messages, sampled := minutes[i].Backlog(); sampled {
			return &messages
		}
	}
	return nil
}
