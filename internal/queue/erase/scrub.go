package erase

import (
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/store"
)

// Progress says how far one member has scrubbed its files.
type Progress struct {
	Through     int64  `json:"through,omitempty"` // the id of the last erasure that is done, as are all before it
	Doing       string `json:"doing,omitempty"`   // for the later ones
	NeedsRecord bool   `json:"needsRecord,omitempty"`
}

// scrubJob is the state of the job that scrubs.
type scrubJob struct {
	known   bool // done has been read from the disk
	done    int64
	running *store.Scrub // nil if there is none
	through int64        // the last erasure of running
}

// Scrub advances the scrub of this member's files, if there is anything to do. Progress and the log report its
// failures.
func (svc *Service) Scrub() {
	var released int64
	svc.engine.LockedFor(engine.TaskScrub, func() { released = svc.released() })
	if released <= svc.scrub.done {
		return
	}
	if err := svc.engine.Tasks.Attempt(engine.TaskScrub,
		func() error { return svc.advanceScrub(released) }); err != nil {
		svc.noteScrubbing(svc.describeFailure(err))
	}
}

func (svc *Service) advanceScrub(released int64) error {
	j := &svc.scrub
	if !j.known {
		stored, err := svc.parts.Store.Scrubbed()
		if err != nil {
			return err
		}
		if stored.Through > released { // a repair has cut the log short, or a follower is still applying it
			stored = datadir.Scrubbed{}
		}
		j.known = true
		svc.noteScrubbed(stored)
	}
	if j.running == nil {
		erasures, err := svc.erasures(engine.TaskScrub, j.done, released)
		if err != nil || len(erasures) == 0 {
			return err
		}
		redactor := svc.newRedactor(engine.TaskScrub, erasures)
		redactor.findTimers()
		j.running, j.through = svc.parts.Store.NewScrub(redactor, svc.noteScrubbing), released
	}
	obstacle, err := j.running.Advance()
	if err != nil {
		return err
	}
	if obstacle != "" {
		svc.noteObstacle(obstacle)
		return nil
	}
	return svc.endScrub()
}

func (svc *Service) endScrub() error {
	done := datadir.Scrubbed{Through: svc.scrub.through}
	// The next base keeps the last log object, which must be a later one.
	if svc.engine.Bucket != nil && svc.engine.Plans() {
		if err := svc.release(done.Through); err != nil {
			return err
		}
	}
	svc.engine.LockedFor(engine.TaskScrub, func() { done.At = svc.state.LastTimestamp })
	if err := svc.parts.Store.NoteScrubbed(done); err != nil {
		return err
	}
	svc.engine.Config.Log.Info("erase: the erased data has left the files", "erasure", done.Through)
	svc.scrub.running = nil
	svc.noteScrubbed(done)
	return nil
}

func (svc *Service) noteScrubbed(done datadir.Scrubbed) {
	svc.scrub.done = done.Through
	svc.parts.Store.ScrubbedAt.Store(done.At)
	svc.setProgress(Progress{Through: done.Through})
}

func (svc *Service) noteScrubbing(doing string) {
	svc.setProgress(Progress{Through: svc.scrub.done, Doing: doing})
}

func (svc *Service) noteObstacle(o store.Obstacle) {
	now := Progress{Through: svc.scrub.done, Doing: string(o), NeedsRecord: o.NeedsRecord()}
	// Only a change wakes the leader's job, or the two would wake each other without a pause.
	if svc.setProgress(now) != now && now.NeedsRecord {
		engine.Notify(svc.LeadSignal)
	}
}

func (svc *Service) setProgress(p Progress) (before Progress) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	before, svc.progress = svc.progress, p
	return before
}

// Progress may be called at any time.
func (svc *Service) Progress() Progress {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.progress
}
