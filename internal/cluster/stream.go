package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/log"
)

// stream is the replicated log as one broker sees it (engine.ReplicatedLog). On a leader it queues
// the broker's records until the core takes them for an entry, and holds the requests that wait.
//
// Invariant: durable <= sealed <= last. On a follower they are equal.
type stream struct {
	log *raftlog.Log
	// poke makes the core look at the stream. It takes the core's lock, so it is called with neither
	// mu nor the broker's state lock held.
	poke func()

	durable   atomic.Uint64 // an LSN; changes under mu
	droppable atomic.Uint64 // the LSN through which the broker's checkpoints replace the log

	mu      sync.Mutex // taken after the core's lock and the broker's state lock
	leading bool
	err     error // engine.ErrRetired once retired
	last    queend.LSN
	sealed  queend.LSN // the last record that Raft has been given
	queue   [][]byte   // the records after sealed
	wanted  queend.LSN // the highest LSN that anybody has waited for
	bytes   uint64     // of all records appended or applied
	rounds  readRounds
	waiters int
	changed chan struct{} // closed and replaced when durable, rounds.done or err changes
}

// readRounds counts ReadIndex rounds, of which one runs at a time for all who wait.
type readRounds struct{ wanted, begun, done uint64 }

func newStream(l *raftlog.Log, poke func()) *stream {
	return &stream{log: l, poke: poke, changed: make(chan struct{})}
}

// Append queues a record. It is proposed when somebody waits for it, or at the next tick, so the
// records of a commit batch end up in one entry.
func (s *stream) Append(rec []byte) queend.LSN {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	if s.err == nil {
		s.queue = append(s.queue, rec)
		s.bytes += uint64(len(rec))
	}
	return s.last
}

func (s *stream) Applied(lsn queend.LSN) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last, s.sealed = lsn, lsn
	s.durable.Store(uint64(lsn))
}

func (s *stream) Last() queend.LSN {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

func (s *stream) Durable() queend.LSN { return queend.LSN(s.durable.Load()) }

func (s *stream) Wait(ctx context.Context, lsn queend.LSN) error {
	if lsn <= s.Durable() {
		return nil
	}
	return s.wait(ctx, lsn, false)
}

func (s *stream) Confirm(ctx context.Context, lsn queend.LSN) error { return s.wait(ctx, lsn, true) }

func (s *stream) BeginCommitBatch() {}

func (s *stream) EndTurn() error { return s.Confirm(context.Background(), s.Last()) }

// wait blocks until lsn is durable and, with confirm, until a majority has accepted this leader
// after the call. If the record has not been sent yet, its commit proves that. Otherwise it takes a
// ReadIndex round that has not begun yet (CL14).
func (s *stream) wait(ctx context.Context, lsn queend.LSN, confirm bool) error {
	s.mu.Lock()
	if s.err != nil {
		s.mu.Unlock()
		return s.err
	}
	var round uint64
	if confirm && s.leading && lsn <= s.sealed {
		round = s.rounds.begun + 1
	}
	news := lsn > max(s.wanted, s.sealed) || round > s.rounds.wanted
	s.wanted, s.rounds.wanted = max(s.wanted, lsn), max(s.rounds.wanted, round)
	s.waiters++
	s.mu.Unlock()
	if news {
		s.poke()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.waiters-- }()
	for lsn > s.Durable() || round > s.rounds.done {
		if err := cmp.Or(s.err, ctx.Err()); err != nil {
			return err
		}
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	return nil
}

// change runs fn under the lock, and then wakes all who wait.
func (s *stream) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return // whatever commits now is another leader's
	}
	fn()
	close(s.changed)
	s.changed = make(chan struct{})
}

// retire drops the queued records, and makes every wait fail from now on (CL6).
func (s *stream) retire() { s.change(func() { s.err, s.queue = engine.ErrRetired, nil }) }

// commit releases those who wait for the records through lsn.
func (s *stream) commit(lsn queend.LSN) { s.change(func() { s.durable.Store(uint64(lsn)) }) }

func (s *stream) lead() { s.change(func() { s.leading = true }) }

// wantAll asks for the records that nobody waits for, such as those of retention.
func (s *stream) wantAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = s.last
}

// seal takes the records of the next entry, if any of the queued ones is wanted.
func (s *stream) seal() (first queend.LSN, records [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wanted <= s.sealed || len(s.queue) == 0 {
		return 0, nil
	}
	n, size := 1, len(s.queue[0])
	for ; n < len(s.queue) && size+len(s.queue[n]) <= batchBytes; n++ {
		size += len(s.queue[n])
	}
	first, records = s.sealed+1, s.queue[:n]
	s.sealed, s.queue = s.sealed+queend.LSN(n), append([][]byte(nil), s.queue[n:]...)
	return first, records
}

// beginRound reports whether a ReadIndex round must begin now.
func (s *stream) beginRound() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.rounds
	if r.wanted <= r.begun || r.done < r.begun {
		return false
	}
	r.begun++
	return true
}

func (s *stream) endRound() { s.change(func() { s.rounds.done = s.rounds.begun }) }

// idle reports whether everything is committed and nobody waits.
func (s *stream) idle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last == s.Durable() && s.waiters == 0
}

func (s *stream) Read(after, through queend.LSN, visit func(queend.LSN, []byte) error) error {
	if after >= through {
		return nil
	}
	last, err := s.log.LastIndex()
	if err != nil {
		return err
	}
	if base := s.log.Base().LSN; after < base || s.log.LSNAt(last) < through {
		return fmt.Errorf("%w: the records %d to %d are needed, but the Raft log has %d to %d",
			datadir.ErrDamaged, after+1, through, base+1, s.log.LSNAt(last))
	}
	end := s.log.IndexThrough(through-1) + 2
	for index := s.log.IndexThrough(after) + 1; index < end; {
		entries, err := s.log.Entries(index, end, messageBytes)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := visitRecords(e, after, through, visit); err != nil {
				return err
			}
		}
		index += uint64(len(entries))
	}
	return nil
}

// visitRecords passes those records of an entry to visit that are in (after, through].
func visitRecords(e *raftpb.Entry, after, through queend.LSN, visit func(queend.LSN, []byte) error) error {
	if e.GetType() != raftpb.EntryNormal || len(e.Data) == 0 {
		return nil
	}
	batch, err := raftlog.DecodeBatch(e.Data)
	if err != nil {
		return fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	}
	if batch.Version > MaxVersion {
		return fmt.Errorf("%w: entry %d is of cluster version %d, this program knows up to %d", datadir.ErrFormat, e.GetIndex(), batch.Version, MaxVersion)
	}
	for i, rec := range batch.Records {
		if lsn := batch.First + queend.LSN(i); lsn > after && lsn <= through {
			if err := visit(lsn, rec); err != nil {
				return err
			}
		}
	}
	return nil
}

// count adds the size of applied records, by which the broker decides when to write a checkpoint.
func (s *stream) count(bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes += uint64(bytes)
}

// Stats leaves out the part of the log that is kept only for other members, because a checkpoint
// would not free it.
func (s *stream) Stats() log.Stats {
	stats := s.log.Stats()
	stats.DiskBytes = s.log.BytesAfter(s.log.IndexThrough(queend.LSN(s.droppable.Load())))
	s.mu.Lock()
	defer s.mu.Unlock()
	stats.Bytes, stats.Synced = s.bytes, s.Durable()
	return stats
}

func (s *stream) DropThrough(lsn queend.LSN) error {
	s.droppable.Store(uint64(lsn)) // see cleaner.compactIfDue
	return nil
}

func (s *stream) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *stream) Roll()              { s.log.Roll() }
func (s *stream) Writer() log.Writer { return s.log.Writer() }
func (s *stream) Close() error       { return nil } // the Raft log outlives the broker

// These let a scrub take the old entries out of the files (OS42).

func (s *stream) Seal() error                    { return s.log.Seal() }
func (s *stream) PassesSeal(lsn queend.LSN) bool { return s.log.PassesSeal(lsn) }
func (s *stream) HoldsSealed() bool              { return s.log.HoldsSealed() }
