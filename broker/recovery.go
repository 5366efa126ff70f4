package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"queend"
	"queend/log"
)

// sparesAhead is how many files a busy log has ready before it needs them: it may
// begin one while the next is being made.
const sparesAhead = 2

// boot brings memory to where the disk is.
func (b *Broker) boot() error {
	found, err := findChains(b.storage.dir.checkpoints())
	if err != nil {
		return err
	}
	after, proven, err := b.loadChain(found)
	if err != nil {
		return err
	}
	b.log, err = b.openLog(after, proven)
	if err != nil {
		return err
	}
	if err := b.quarantineOrphans(found); err != nil {
		return err
	}
	c := &b.storage.checkpoints
	c.chains, c.serial = found.chains, found.serial
	return nil
}

// openLog replays the log after an LSN.
func (b *Broker) openLog(after, proven queend.LSN) (*log.Log, error) {
	var refused error // it speaks of other files than those of the log
	c := log.Config{
		Dir: b.storage.dir.wal(), SegmentBytes: b.cfg.LogSegmentBytes, Sync: b.cfg.Sync, SyncInterval: b.cfg.SyncInterval, Proven: proven,
		Quarantine: b.storage.dir.quarantine(), OnFail: b.cfg.OnFail,
		OnSpare: func(err error) { b.report(jobLogSpare, err) },
		Check: func() error {
			refused = b.checkWhole()
			return refused
		},
		Now: func() time.Time { return time.UnixMicro(b.cfg.Now()) },
	}
	if !b.cfg.Manual {
		c.SparesAhead = sparesAhead
	}
	l, rec, err := log.Open(c, after, b.replay)
	if refused != nil {
		return nil, refused
	}
	if errors.Is(err, log.ErrDamaged) {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	if rec.Cut > 0 {
		b.cfg.Log.Warn("log: the tail was torn and has been cut", "bytes", rec.Cut, "kept", rec.CutFile)
	}
	b.cfg.Log.Info("log replayed", "after", after, "last", rec.Last, "records", rec.Records, "clean", rec.Clean)
	return l, nil
}

// loadChain loads the newest chain and says after which LSN the log goes on,
// and which one was durable. Checkpoints of which none can be used are
// damage: the log before them is gone.
func (b *Broker) loadChain(found foundChains) (after, proven queend.LSN, err error) {
	if len(found.chains) == 0 {
		if unread := (*os.PathError)(nil); errors.As(errors.Join(found.why...), &unread) {
			return 0, 0, fmt.Errorf("no checkpoint can be read: %w", unread) // its bytes may be intact
		}
		if len(found.bad) > 0 {
			return 0, 0, fmt.Errorf("%w: no checkpoint can be used: %w", ErrDamaged, errors.Join(found.why...))
		}
		b.tracker.loaded()
		return 0, 0, nil
	}
	for _, why := range found.why {
		b.cfg.Log.Error("a checkpoint cannot be used, an older one is", "error", why)
	}
	best := &found.chains[0]
	for i := range found.chains {
		c := &found.chains[i]
		proven = max(proven, c.newest().durable)
		if c.lsn() >= best.lsn() {
			best = c
		}
	}
	b.tracker.epoch = loadedEpoch
	for i := range best.files {
		if err := b.loadFile(best.files[i].path); err != nil {
			return 0, 0, err
		}
	}
	b.state.finishLoad()
	b.storage.files.forgetRetired()
	b.tracker.loaded()
	return best.lsn(), proven, nil
}

// loadFile puts a checkpoint file into the state: queues first, since the
// rest refers to them, and labels that are gone last, since a file may also
// have a new one of the same name.
func (b *Broker) loadFile(path string) error {
	isQueue := func(entry []byte) bool { return len(entry) > 0 && entry[0] == kindQueueSet }
	if _, err := readCheckpoint(path, func(entry []byte) error {
		if !isQueue(entry) {
			return nil
		}
		return b.loadEntry(entry)
	}); err != nil {
		return err
	}
	made := map[labelKey]bool{}
	gone := map[labelKey][]byte{}
	if _, err := readCheckpoint(path, func(entry []byte) error {
		if isQueue(entry) {
			return nil
		}
		if len(entry) > 0 && entry[0] == kindLabelSet {
			var l labelSet
			l.decode(&decoder{buf: entry[1:]})
			if l.gone {
				gone[l.labelKey] = slices.Clone(entry)
				return nil
			}
			made[l.labelKey] = true
		}
		return b.loadEntry(entry)
	}); err != nil {
		return err
	}
	for key, entry := range gone {
		if !made[key] {
			if err := b.loadEntry(entry); err != nil {
				return fmt.Errorf("%w: checkpoint %s: %w", ErrDamaged, path, err)
			}
		}
	}
	return nil
}

// quarantineOrphans clears away what is no part of the state: files that the log says
// are retired go, files that nobody names move to quarantine, and so do
// checkpoints that cannot be used.
func (b *Broker) quarantineOrphans(found foundChains) error {
	s := &b.storage
	segments, rest, err := numbered(s.dir.segments(), ".seg")
	if err != nil {
		return fmt.Errorf("segments: %w", err)
	}
	for n := range segments {
		id := queend.FileID(n)
		if b.state.files[id] != nil || s.files.isRetired(id) {
			continue
		}
		b.cfg.Log.Warn("a segment file that nothing names was moved to quarantine", "file", s.dir.segment(id))
		if err := s.dir.moveToQuarantine(s.dir.segment(id)); err != nil {
			return fmt.Errorf("segments: %w", err)
		}
	}
	for _, name := range rest {
		if err := s.dir.moveToQuarantine(filepath.Join(s.dir.segments(), name)); err != nil {
			return fmt.Errorf("segments: %w", err)
		}
	}
	for _, path := range found.bad {
		if err := s.dir.moveToQuarantine(path); err != nil {
			return fmt.Errorf("checkpoints: %w", err)
		}
	}
	return removeTemporary(s.dir.checkpoints())
}
