package store

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"queend"
	"queend/internal/disk/datadir"
	"queend/log"
)

// The store of a cluster member has two logs: the replicated one, and the storage journal for its
// local records. A checkpoint needs its place in both. The first is its LSN. The second is its
// serial, which on a member is the position of the journal record that marks its cut.

// openJournal replays the storage journal after the checkpoint, and before each of its records the
// replicated ones that it followed. The rest of the replicated log is left to the follower.
func (s *Store) openJournal(r *Recovery, found datadir.FoundChains, check func() error) error {
	if len(found.Chains) == 0 {
		return fmt.Errorf("%w: %s has no checkpoint", datadir.ErrDamaged, s.dir.Checkpoints())
	}
	replica, newest := s.engine.Replica, found.Best().Newest()
	applied := newest.LSN
	replay := func(tag queend.LSN, rec []byte) error {
		if err := replica.Log.Read(applied, tag, r.Replay); err != nil {
			return err
		}
		applied = max(applied, tag)
		return r.Replay(tag, rec)
	}
	c := s.logConfig(s.dir.Journal())
	c.Proven = datadir.JournalPosition(found.Chains[len(found.Chains)-1].Newest().Serial)
	err := s.openChecked(c, check, func(c log.Config) (recovery log.Recovery, err error) {
		replica.Journal, recovery, err = datadir.OpenJournal(c, datadir.JournalPosition(newest.Serial), replica.Log,
			replay)
		return recovery, err
	})
	if err != nil {
		return err
	}
	s.engine.Log = replica.Log
	s.engine.NoteApplied(applied)
	if err := os.RemoveAll(filepath.Join(s.dir.Path, backupDir)); err != nil {
		return err
	}
	if len(found.Chains) > 1 {
		return s.engine.Log.DropThrough(found.Chains[0].LSN()) // tells the log what is no longer needed
	}
	return nil
}

// BecomeMember turns the store of a single node, whose log has been closed, into that of a cluster
// member. The engine's Replica must be set, with the LSN that the state is to have. It leaves two
// checkpoints of all the state, and nothing to replay. After an error or a crash the directory is
// unusable, so it must be a copy.
func (s *Store) BecomeMember() error {
	if err := s.createJournal(); err != nil {
		return err
	}
	if err := s.replaceChains(); err != nil {
		return err
	}
	if err := os.RemoveAll(s.dir.WAL()); err != nil {
		return err
	}
	return datadir.SyncDir(s.dir.Path)
}

// createJournal puts the two logs of a member in the place of a single node's, which has been closed.
func (s *Store) createJournal() (err error) {
	c, after := s.logConfig(s.dir.Journal()), datadir.JournalPosition(s.Checkpointer.serial)
	if err := datadir.CreateJournal(c, after); err != nil {
		return err
	}
	s.engine.Log, s.wal = s.engine.Replica.Log, nil
	s.engine.Replica.Journal, _, err = datadir.OpenJournal(c, after, s.engine.Replica.Log, nil)
	return err
}

// replaceChains leaves two checkpoints of all the state, and nothing to replay.
func (s *Store) replaceChains() error {
	for range 2 {
		if err := s.Checkpointer.Run(true, true); err != nil {
			return err
		}
	}
	return nil
}

// joinLogs writes the records of a member after a checkpoint, through an LSN and a position in the
// journal, as the log of a single node.
func (s *Store) joinLogs(
	from *datadir.CheckpointInfo, lsn queend.LSN, position datadir.JournalPosition, dir string,
) (err error) {
	c := log.Config{Dir: dir, Quarantine: dir, Writer: log.WriterTidwall, Sync: log.SyncNever}
	if err := log.Rewrite(c, log.Span{First: from.LSN + 1, Last: from.LSN}, nil); err != nil {
		return err
	}
	joined, _, err := log.Open(c, from.LSN, nil)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, joined.Close()) }()
	copied, queued := from.LSN, 0
	add := func(_ queend.LSN, rec []byte) error {
		last := joined.Append(rec)
		if queued += len(rec); queued < joinBytes {
			return nil
		}
		queued = 0
		return joined.Wait(context.Background(), last)
	}
	span := log.Span{First: datadir.JournalPosition(from.Serial) + 1, Last: position}
	err = datadir.ScanJournal(s.dir.Journal(), span, func(tag queend.LSN, rec []byte) error {
		if err := s.engine.Replica.Log.Read(copied, tag, add); err != nil {
			return err
		}
		copied = tag
		return add(tag, rec)
	})
	if err != nil {
		return err
	}
	return s.engine.Replica.Log.Read(copied, lsn, add)
}

// joinBytes bounds what joinLogs keeps in memory.
const joinBytes = 4 << 20

// EndTasks waits for a checkpoint that a request has started, and refuses further ones and all reads
// of segment files. After that and Tasks.Stop, another store may open the directory (CL6).
func (s *Store) EndTasks() {
	s.Checkpointer.mu.Lock()
	defer s.Checkpointer.mu.Unlock()
	s.Checkpointer.ended = true
	s.Files.end()
}
