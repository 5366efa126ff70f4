package cluster

import (
	"bytes"
	"encoding/binary"
	"slices"

	"queend"
	"queend/internal/cluster/raftlog"
)

// propose gives Raft the records and the ReadIndex round that the leading broker waits for. The
// broker is retired as soon as the term changes (see noteRaftState), so an entry is always proposed
// in the term in which its records were planned (CL5).
func (k *keeper) propose() {
	t := k.tenure
	if t == nil || t.term == 0 || t.retired() {
		return
	}
	for len(t.inFlight) < batchesInFlight && !k.running[jobEncode] {
		first, records := t.stream.seal()
		if records == nil {
			break
		}
		batch := &raftlog.Batch{Version: k.members.Version, Term: t.term, First: first, Records: records}
		t.inFlight = append(t.inFlight, first+queend.LSN(len(records))-1)
		if batch.Size() > smallBatchBytes {
			k.startEncode(t, batch)
			continue
		}
		k.proposeEntry(t, batch.Encode())
		if t.retired() {
			return
		}
	}
	if t.stream.beginRound() {
		// A term has one leader, whose count of rounds only rises, so no id is used twice.
		k.rounds++
		t.round = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, k.term), k.rounds)
		k.raft.ReadIndex(t.round)
	}
}

// smallBatchBytes is the size up to which a batch is encoded under the core's lock (CL30).
const smallBatchBytes = 256 << 10

func (k *keeper) startEncode(t *tenure, batch *raftlog.Batch) {
	k.startJob(jobEncode, func() (func(), error) {
		data := batch.Encode()
		return func() {
			if !t.retired() {
				k.proposeEntry(t, data)
			}
		}, nil
	})
}

func (k *keeper) proposeEntry(t *tenure, data []byte) {
	if err := k.raft.Propose(data); err != nil {
		// The broker has applied these records, and later ones would rest on them (CL6).
		k.logger.Warn("cluster: Raft refused an entry, so the state is loaded again", "error", err)
		t.stream.retire()
	}
}

// repeatRound asks for the last ReadIndex round again after a change of the members. Raft ends a round
// only on the response of another member, and there may be none left.
func (k *keeper) repeatRound() {
	if t := k.tenure; t != nil && t.round != nil && !t.retired() {
		k.raft.ReadIndex(t.round)
	}
}

// endRound releases the requests that wait for a ReadIndex round. They need not wait for its index,
// because the leading broker is never behind the log.
func (k *keeper) endRound(id []byte) {
	if t := k.tenure; t != nil && bytes.Equal(id, t.round) {
		t.stream.endRound()
	}
}

// reportCommit releases the requests whose records are committed and durable here.
func (k *keeper) reportCommit() {
	t := k.tenure
	if t == nil || len(t.inFlight) == 0 {
		return
	}
	if lsn := k.disk.log.LSNAt(k.applied); lsn >= t.inFlight[0] {
		t.inFlight = slices.DeleteFunc(t.inFlight, func(last queend.LSN) bool { return last <= lsn })
		t.stream.commit(lsn)
	}
}
