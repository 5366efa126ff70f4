package raftlog

import (
	"encoding/binary"
	"fmt"

	"queend/internal/disk/datadir"
)

// Vote is the current term of a member, and the member it voted for in that term, or 0. It has a
// file of its own, because it must survive the replacement of the log by a snapshot (CL3, CL13).
//
// The body of the file (see smallfile.go), little endian:
//
//	0          8         16
//	| term u64 | for u64 |
type Vote struct{ Term, For uint64 }

const (
	voteMagic = "\xb7qvt"
	voteBytes = 16
)

// ReadVote reads the vote at path. The error for a missing or invalid file wraps
// datadir.ErrDamaged, because a member that has forgotten its vote could vote twice.
func ReadVote(path string) (Vote, error) {
	v, err := readFile(path, decodeVote)
	if err != nil {
		return Vote{}, fmt.Errorf("read the Raft vote: %w", err)
	}
	return v, nil
}

// WriteVote atomically and durably replaces the vote at path.
func WriteVote(path string, v Vote) error {
	if err := datadir.WriteFile(path, v.encode()); err != nil {
		return fmt.Errorf("write the Raft vote: %w", err)
	}
	return nil
}

func (v Vote) encode() []byte {
	body := binary.LittleEndian.AppendUint64(nil, v.Term)
	return frame(voteMagic, binary.LittleEndian.AppendUint64(body, v.For))
}

func decodeVote(data []byte) (Vote, error) {
	body, err := unframe(voteMagic, data, voteBytes)
	if err != nil {
		return Vote{}, err
	}
	return Vote{Term: binary.LittleEndian.Uint64(body), For: binary.LittleEndian.Uint64(body[8:])}, nil
}
