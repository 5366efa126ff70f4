package raftlog

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/log"
)

// position is the number that package log gives a record, and calls its LSN. It differs between
// members. In this package, an LSN always counts the broker's records inside the batches.
type position = queend.LSN

// Each record of the underlying log holds one entry, or only a commit index. Little endian:
//
//	0         1            9
//	| version | commit u64 | entry |
//
// entry is a raftpb.Entry in the protobuf encoding, and may be absent. commit is never above the
// index of the log's last entry as of this record, so every prefix of the records is a valid log.
const (
	recordVersion     = 1
	recordHeaderBytes = 9
	maxEntryBytes     = log.MaxRecord - recordHeaderBytes
)

// appendRecordHeader appends a record that holds only commit, which an entry may follow.
func appendRecordHeader(dst []byte, commit uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, recordVersion), commit)
}

// decodeRecord returns the contents of a record. e may be nil, and does not point into rec.
func decodeRecord(rec []byte) (e *raftpb.Entry, commit uint64, err error) {
	if len(rec) > 0 && rec[0] != recordVersion {
		return nil, 0, fmt.Errorf("record version %d: %w", rec[0], log.ErrVersion)
	}
	if len(rec) < recordHeaderBytes {
		return nil, 0, damaged(fmt.Errorf("record of %d bytes is shorter than its header", len(rec)))
	}
	if len(rec) > recordHeaderBytes {
		e = &raftpb.Entry{}
		if err := proto.Unmarshal(rec[recordHeaderBytes:], e); err != nil {
			return nil, 0, damaged(err)
		}
	}
	return e, binary.LittleEndian.Uint64(rec[1:]), nil
}
