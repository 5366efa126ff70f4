package store

import (
	"cmp"
	"errors"
	"fmt"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/log"
)

// ErrNotInLog means that a record has been dropped from the log, or is damaged there.
var ErrNotInLog = errors.New("the record is no longer in the log")

// ReadLog passes the durable records in a span to visit, until it returns false. A slice is valid only until then.
// A single node can do that only if it has a bucket.
func (s *Store) ReadLog(span log.Span, visit func(lsn queend.LSN, rec []byte) bool) (err error) {
	if s.engine.Replica == nil {
		err = s.wal.ReadFrom(span.First, func(lsn queend.LSN, rec []byte) bool { return visit(lsn, rec) && lsn < span.Last })
	} else {
		enough := errors.New("enough")
		err = s.engine.Replica.Log.Read(span.First-1, span.Last, func(lsn queend.LSN, rec []byte) error {
			if !visit(lsn, rec) {
				return enough
			}
			return nil
		})
		if err == enough {
			return nil
		}
	}
	if errors.Is(err, log.ErrDropped) || errors.Is(err, log.ErrDamaged) || errors.Is(err, datadir.ErrDamaged) {
		return cmp.Or(s.engine.Log.Err(), fmt.Errorf("%w: %w", ErrNotInLog, err))
	}
	return err
}

// SyncLog syncs the durable records of a single node. AwaitSynced alone would begin a generation for that, and one
// for each shipment would use up the disk of a quiet broker long before its checkpoints drop them.
func (s *Store) SyncLog() error {
	if s.engine.Replica != nil {
		return nil
	}
	return s.wal.Sync()
}

// dropLog drops the log that neither recovery nor the bucket needs. On a member, the cluster sees to the second
// condition. The caller holds Checkpointer.mu.
func (s *Store) dropLog() error {
	c := s.Checkpointer
	if s.engine.Replica != nil {
		return s.engine.Log.DropThrough(c.covered)
	}
	err := s.engine.Log.DropThrough(s.engine.MayDrop(c.covered, s.wal.BytesThrough))
	if err == nil {
		c.unshippedBytes = s.wal.BytesThrough(c.covered)
	}
	return err
}

// Owner returns the id under which this broker writes to a bucket. A copy that was made by a backup, a conversion or
// a forced recovery has another one.
func (s *Store) Owner(job engine.TaskKind) (queend.ID, error) {
	if s.engine.Replica != nil {
		return s.engine.Config.Objects.Cluster, nil
	}
	return s.dir.Owner(func() queend.ID { return s.engine.NewID(job) })
}

// Dir returns the data directory.
func (s *Store) Dir() *datadir.Dir { return s.dir }

// IsOwner reports whether Owner would return an id. It stores nothing.
func (s *Store) IsOwner(id queend.ID) (bool, error) {
	if s.engine.Replica == nil {
		if owned, err := datadir.Exists(s.dir.OwnerFile()); !owned {
			return false, err
		}
	}
	owner, err := s.Owner(engine.Request)
	return owner == id, err
}
