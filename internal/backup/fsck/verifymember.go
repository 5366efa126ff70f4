package fsck

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"queend"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/state"
	"queend/log"
)

// member checks the directory of a cluster member. Like a start, it ignores replicas that have been
// replaced or are still being received.
func (v *verifier) member(dir datadir.MemberDir) error {
	_, err := datadir.ReadFormat(dir.Path)
	if err := v.reportDamage(filepath.Join(dir.Path, "FORMAT"), err); err != nil {
		return err
	}
	if err := v.identity(dir); err != nil {
		return err
	}
	vote, voteErr := raftlog.ReadVote(dir.Vote())
	if err := v.reportDamage(dir.Vote(), voteErr); err != nil {
		return err
	}
	replica, err := dir.Replica()
	if err != nil {
		return v.reportDamage(dir.Path, err)
	}
	m := &memberVerifier{verifier: v, raftDir: datadir.RaftLog(replica)}
	v.dir = &datadir.Dir{Path: replica}
	if err := m.replica(); err != nil {
		return err
	}
	if voteErr == nil && m.lastTerm > vote.Term {
		v.reportFile(dir.Vote(), fmt.Errorf("the vote has term %d, but the Raft log has an entry of term %d", vote.Term, m.lastTerm))
	}
	return nil
}

func (v *verifier) identity(dir datadir.MemberDir) error {
	id, err := dir.ReadIdentity()
	if id.Disqualified != "" {
		v.reportFile(dir.IdentityFile(), fmt.Errorf("member %d must not run again: %s", id.Member, id.Disqualified))
	}
	return v.reportDamage(dir.IdentityFile(), err)
}

// memberVerifier checks the current replica of a member. It replays the Raft log and the storage
// journal in the order in which the member applied them (see datadir.Journal).
type memberVerifier struct {
	*verifier
	raftDir   string
	raftWhole bool // the Raft log has passed its own checks, and the next four fields are known
	base      raftlog.Base
	commit    uint64
	lastIndex uint64
	lastTerm  uint64

	locals []localRecord // the journal's records after the checkpoint that are not replayed yet
}

// localRecord is a record of the storage journal.
type localRecord struct {
	tag queend.LSN
	raw []byte
}

func (m *memberVerifier) replica() error {
	if err := m.raftLog(); err != nil {
		return err
	}
	if released, err := datadir.IsReleased(m.dir.Path); err != nil || released || m.raftWhole && m.base.Index == 0 {
		return err // such a member, like one that joins, has no state until it gets a snapshot
	}
	if err := m.reportDamage(filepath.Join(m.dir.Path, "FORMAT"), datadir.CheckFormat(m.dir.Path)); err != nil {
		return err
	}
	for _, part := range []func() error{m.checkpoints, m.journal, m.replay, m.segments, m.objectFiles} {
		if err := part(); err != nil {
			return err
		}
	}
	return m.consistency()
}

// raftLog checks the files of the Raft log, and then the order of its entries.
func (m *memberVerifier) raftLog() error {
	files := raftlog.RecordsDir(m.raftDir)
	r, err := log.Scan(files, func(log.Group) error { return nil })
	if err != nil {
		return err
	}
	m.reportLog(r)
	if len(r.Damages) == 0 {
		m.base, m.lastIndex, m.commit, err = raftlog.Verify(m.raftDir)
		m.raftWhole, m.lastTerm = err == nil, m.base.Term
	}
	return errors.Join(m.reportDamage(m.raftDir, err), m.mark(files))
}

// journal checks the storage journal, and keeps its records after the checkpoint. On a member, the
// serial of a checkpoint is its position there.
func (m *memberVerifier) journal() error {
	var after datadir.JournalPosition
	if len(m.found.Chains) > 0 {
		after = datadir.JournalPosition(m.found.Best().Newest().Serial)
	} else if m.replayErr == nil {
		m.replayErr = fmt.Errorf("%w: %s has no checkpoint", datadir.ErrDamaged, m.dir.Checkpoints())
	}
	proven := after
	for i := range m.found.Chains {
		proven = max(proven, datadir.JournalPosition(m.found.Chains[i].Newest().Serial))
	}
	next := after + 1
	r, err := log.ScanProven(m.dir.Journal(), proven, func(g log.Group) error {
		for at, raw := range g.Records() {
			switch tag, rec, err := datadir.DecodeJournalRecord(raw); {
			case err != nil:
				m.report(Damage{File: g.File, Offset: g.Offset, Text: err.Error()})
			case at == next:
				next++
				if len(rec) > 0 {
					m.locals = append(m.locals, localRecord{tag, slices.Clone(rec)})
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	m.reportLog(r)
	m.checkLogBegins(m.dir.Journal(), r.First, after)
	return m.mark(m.dir.Journal())
}

// replay applies the records after the checkpoint: those that the journal rests on, and all others
// that are committed.
func (m *memberVerifier) replay() error {
	switch {
	case !m.raftWhole:
		m.replayErr = cmp.Or(m.replayErr, fmt.Errorf("%w: the state cannot be rebuilt without the Raft log", datadir.ErrDamaged))
		return nil
	case m.replayErr == nil && m.base.LSN > m.after:
		m.replayErr = fmt.Errorf("%w: the Raft log begins with record %d, but the checkpoint ends with %d", datadir.ErrDamaged, m.base.LSN+1, m.after)
	}
	needed := max(m.after, m.proven)
	if n := len(m.locals); n > 0 {
		needed = max(needed, m.locals[n-1].tag)
	}
	m.replayLocals(m.after)
	m.last = m.base.LSN
	if err := raftlog.Read(m.raftDir, m.entry); err != nil {
		return err
	}
	if m.last < needed {
		return m.shortLog(needed)
	}
	return nil
}

// shortLog judges a Raft log that ends before a committed record. A snapshot may have a few records more than its
// entry, which the leader sends again. Until then the member applies nothing, so all chains end with that record.
// Those of an idle member do so too, and then only the end mark can show that entries are lost.
func (m *memberVerifier) shortLog(needed queend.LSN) error {
	confirmed, err := raftlog.ConfirmedIndex(m.raftDir)
	if err != nil {
		return err
	}
	if confirmed > m.lastIndex || slices.ContainsFunc(m.found.Chains, func(c datadir.Chain) bool { return c.LSN() != needed }) {
		m.replayErr = cmp.Or(m.replayErr, fmt.Errorf("%w: the Raft log ends with record %d, but the checkpoint and the storage journal prove that %d was committed",
			datadir.ErrDamaged, m.last, needed))
		return nil
	}
	m.report(Damage{File: m.raftDir, Offset: -1, Moot: true, Text: fmt.Sprintf(
		"the Raft log ends with record %d and the state with %d, which is normal right after a snapshot; otherwise replace the member", m.last, needed)})
	return nil
}

// entry replays the records of an entry. Those that may yet be replaced are only decoded.
func (m *memberVerifier) entry(e *raftpb.Entry) error {
	m.lastTerm = e.GetTerm()
	batch, err := batchOf(e)
	for i, raw := range batch.Records {
		m.last = batch.First + queend.LSN(i)
		switch {
		case m.last <= m.after || m.replayErr != nil:
		case e.GetIndex() <= m.commit || len(m.locals) > 0: // the stored commit index may be behind
			m.replayErr = m.recovered.Replay(m.last, raw)
			m.replayLocals(m.last)
		default:
			if _, err := state.DecodeRecord(raw, func(state.Event) {}); err != nil {
				m.reportFile(m.raftDir, fmt.Errorf("entry %d, record %d: %w", e.GetIndex(), m.last, err))
			}
		}
	}
	return err
}

// replayLocals applies the local records that follow the records through an LSN. After the last one
// it checks the state, because a start does so there.
func (m *memberVerifier) replayLocals(through queend.LSN) {
	for m.replayErr == nil && len(m.locals) > 0 && m.locals[0].tag <= through {
		m.replayErr = m.recovered.Replay(m.locals[0].tag, m.locals[0].raw)
		if m.locals = m.locals[1:]; len(m.locals) == 0 && m.replayErr == nil {
			m.replayErr = m.recovered.CheckHoles()
		}
	}
}

// batchOf returns the batch of an entry, or none if the entry is empty or changes the members.
func batchOf(e *raftpb.Entry) (raftlog.Batch, error) {
	if e.GetType() != raftpb.EntryNormal || len(e.Data) == 0 {
		return raftlog.Batch{}, nil
	}
	batch, err := raftlog.DecodeBatch(e.Data)
	switch {
	case err != nil:
		return raftlog.Batch{}, fmt.Errorf("%w: entry %d: %w", datadir.ErrDamaged, e.GetIndex(), err)
	case batch.Version > datadir.MaxClusterVersion:
		return raftlog.Batch{}, fmt.Errorf("%w: entry %d is of cluster version %d, this program knows up to %d",
			datadir.ErrFormat, e.GetIndex(), batch.Version, datadir.MaxClusterVersion)
	}
	return batch, nil
}
