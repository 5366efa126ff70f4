package fsck

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/state"
)

// logKind is one of the three logs whose files have the format of package log.
type logKind int

const (
	_ logKind = iota
	singleLog
	raftLog
	storageJournal
)

// minTimestamp is in 1978. No LSN or index comes near it.
const minTimestamp = 1 << 48

// logOf tells which log a record is from. A file does not say so, and neither does its path once it
// is in quarantine. The record of a single node begins with a timestamp, that of the journal with an
// LSN, and that of the Raft log with a version and an index.
func logOf(raw []byte) logKind {
	if len(raw) < 8 || binary.LittleEndian.Uint64(raw) >= minTimestamp {
		return singleLog
	}
	e, _, raftErr := raftlog.DecodeRecord(raw)
	if raftErr == nil && raw[8] == 0 && (e == nil || e.GetIndex() > 0) { // byte 8 is the highest of the index
		return raftLog
	}
	if _, err := state.DecodeRecord(raw[8:], func(state.Event) {}); err == nil || len(raw) == 8 {
		return storageJournal
	}
	if raw[8] == 0 { // no event has this kind
		return raftLog
	}
	return singleLog
}

// journalRecord dumps a local record, or the cut of a checkpoint.
func (d *dumper) journalRecord(at int64, position datadir.JournalPosition, raw []byte) error {
	tag, rec, err := datadir.DecodeJournalRecord(raw)
	if err != nil {
		return err
	}
	fields := []Field{{"position", uint64(position)}, {"afterLsn", uint64(tag)}}
	if len(rec) == 0 {
		return d.item(at, "cut", fields)
	}
	return d.events(at, "local", fields, rec)
}

// raftRecord dumps an entry with its records, or a commit index. A file also holds the entries that
// later ones with the same index have replaced.
func (d *dumper) raftRecord(at int64, position queend.LSN, raw []byte) error {
	e, commit, err := raftlog.DecodeRecord(raw)
	if err != nil {
		return d.damage(err)
	}
	fields := []Field{{"position", uint64(position)}, {"commit", commit}}
	if e == nil {
		return d.item(at, "commit", fields)
	}
	if err := d.item(at, "entry", append(fields, Field{"index", e.GetIndex()}, Field{"term", e.GetTerm()})); err != nil {
		return err
	}
	if e.GetType() == raftpb.EntryConfChange {
		return d.memberChange(at, e)
	}
	batch, err := batchOf(e)
	if err != nil {
		return d.damage(err)
	}
	for i, rec := range batch.Records {
		if err := d.record(at, batch.First+queend.LSN(i), rec); err != nil {
			return err
		}
	}
	return nil
}

// memberChange dumps a change of the members, with its result as stored.
func (d *dumper) memberChange(at int64, e *raftpb.Entry) error {
	change := &raftpb.ConfChange{}
	if err := proto.Unmarshal(e.Data, change); err != nil {
		return d.item(at, damageKind, []Field{{"text", fmt.Sprintf("%v: entry %d: %v", datadir.ErrDamaged, e.GetIndex(), err)}})
	}
	return d.item(at, "memberChange", []Field{
		{"type", change.GetType().String()}, {"member", change.GetNodeId()}, {"membership", string(change.Context)},
	})
}

func (d *dumper) vote() error {
	vote, err := raftlog.ReadVote(d.path)
	if err != nil {
		return d.damage(err)
	}
	return d.item(0, "vote", []Field{{"term", vote.Term}, {"for", vote.For}})
}

func (d *dumper) base() error {
	base, position, err := raftlog.ReadBaseFile(d.path)
	if err != nil {
		return d.damage(err)
	}
	return d.item(0, "base", []Field{
		{"position", position}, {"index", base.Index}, {"term", base.Term}, {"lsn", uint64(base.LSN)}, {"membership", string(base.Config)},
	})
}

func (d *dumper) endMark() error {
	m, err := raftlog.ReadEndMark(d.path)
	if err != nil {
		return d.damage(err)
	}
	return d.item(0, "end", []Field{{"index", m.Index}, {"term", m.Term}, {"closed", m.Closed}, {"boot", m.Boot}})
}

func (d *dumper) identity() error {
	id, err := datadir.ReadIdentityFile(d.path)
	if err != nil {
		return d.damage(err)
	}
	return d.item(0, "member", []Field{
		{"cluster", id.Cluster.String()}, {"member", id.Member}, {"address", id.Address}, {"peer", id.Peer},
		{"replaces", id.Replaces}, {"disqualified", id.Disqualified},
	})
}
