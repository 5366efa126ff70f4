package store

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
)

// Rebuild brings a copy of a single node's directory forward, by records that name no segment files (OS14).
// Meanwhile its store works as a follower's does, whose flushes change nothing that clients can observe. The
// directory is unusable until Finish has succeeded.
type Rebuild struct {
	*Store
	Engine    *engine.Engine
	unflushed int64    // bytes of the records since the last flush
	added     [][]byte // the records of Add
}

// OpenRebuild opens the directory of a backup, whose state has an LSN. It needs no encryption key.
func OpenRebuild(cfg engine.Config, lsn queend.LSN) (_ *Rebuild, err error) {
	cfg.Manual, cfg.LogWriter = true, log.WriterTidwall
	e, err := engine.New(cfg)
	if err != nil {
		return nil, err
	}
	dir, err := datadir.Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	s := New(e, dir)
	if err = s.Recover(func() error { return nil }); s.engine.Log != nil {
		err = cmp.Or(err, s.engine.Log.Close())
	}
	if err == nil {
		e.Replica = &engine.Replica{Log: new(engine.StandingLog)}
		e.Replica.Log.Applied(lsn)
		e.Replica.Upgraded.Store(true)
		e.Replica.IDWindowSeconds.Store(math.MaxInt32) // merges forget no id, because the broker's setting is unknown
		err = s.createJournal()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	s.Restore()
	s.Merger.NoteRetention(state.Never) // no file will expire, so merges must not wait for that
	s.state.Observer = tailObserver{s.state.Observer, s}
	return &Rebuild{Store: s, Engine: e}, nil
}

// tailObserver lists the tails for the next flush.
type tailObserver struct {
	state.Observer
	store *Store
}

func (o tailObserver) Appended(p *state.Partition, _ int) { o.store.Flusher.TailGrew(p) }

// Apply applies the next record, and keeps it. Flushes and merges in between bound the memory.
func (r *Rebuild) Apply(rec []byte) (err error) {
	lsn := r.engine.Log.Last() + 1
	if r.engine.Locked(func() { err = r.state.Replay(rec) }); err != nil {
		return fmt.Errorf("%w: record %d: %w", datadir.ErrDamaged, lsn, err)
	}
	r.engine.Replica.Log.Applied(lsn)
	if r.unflushed += int64(len(rec)); r.unflushed < r.engine.Config.TailBytes/2 {
		return nil
	}
	r.unflushed = 0
	if _, err := r.Flusher.Flush(); err != nil {
		return err
	}
	r.engine.Locked(func() { r.state.Pack(r.state.LastTimestamp, func() {}) })
	if err := r.Merger.RunIfDue(); err != nil {
		return err
	}
	return r.deleteRetired()
}

// Add is Apply for a record that the restore has made, after which only such records may follow. They stay in the
// directory's log, so that its broker can ship them (OS35).
func (r *Rebuild) Add(rec *state.Record) error {
	r.added = append(r.added, rec.Encoder.Buf)
	return r.Apply(rec.Encoder.Buf)
}

func (r *Rebuild) deleteRetired() error {
	return r.Files.deleteRetired(r.engine.Local.Synced(), func(int) {})
}

// Finish makes the directory that of a single node again, and closes it.
func (r *Rebuild) Finish() error {
	err := r.replaceChains()
	if err == nil {
		err = r.deleteRetired()
	}
	if err = errors.Join(err, r.Abandon()); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(r.dir.Journal()), os.RemoveAll(r.dir.WAL())); err != nil {
		return err
	}
	restored := r.engine.Log.Last() - queend.LSN(len(r.added))
	return log.Rewrite(r.logConfig(r.dir.WAL()), log.Span{First: restored + 1, Last: restored}, r.added)
}

// Abandon closes the directory.
func (r *Rebuild) Abandon() error {
	defer r.Close()
	return r.engine.CloseLog()
}
