package raftlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/log"
)

func TestBatchKeepsItsEncoding(t *testing.T) {
	b := Batch{Version: 1, Term: 2, First: 3, Records: [][]byte{[]byte("ab"), {}}}
	const want = "\x01\x00\x00\x00" + "\x02\x00\x00\x00\x00\x00\x00\x00" + "\x03\x00\x00\x00\x00\x00\x00\x00" + "\x02\x00\x00\x00" + "\x02ab\x00"
	assert.Equal(t, string(b.Encode()), want)
	got, err := DecodeBatch([]byte(want))
	assert.NilError(t, err)
	assert.DeepEqual(t, got, b)
}

func TestInvalidBatchIsRefused(t *testing.T) {
	refused := func(data []byte, want string) {
		t.Helper()
		_, err := DecodeBatch(data)
		assert.ErrorContains(t, err, want)
	}
	one := [][]byte{[]byte("record")}
	refused((&Batch{Version: 1, First: 1}).Encode(), "no records")
	refused((&Batch{First: 1, Records: one}).Encode(), "invalid version")
	refused((&Batch{Version: 1, Records: one}).Encode(), "invalid LSN")
	valid := (&Batch{Version: 1, First: 1, Records: one}).Encode()
	refused(valid[:batchHeaderBytes-1], "shorter than its header")
	refused(valid[:len(valid)-1], "ends outside")
	refused(append(valid, 0), "after its last record")
	binary.LittleEndian.PutUint32(valid[20:], 1<<32-1)
	refused(valid, "record 2 of 4294967295 ends outside")
}

func TestVoteIsReadBackOrReportedAsDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vote")
	_, err := ReadVote(path)
	assert.ErrorIs(t, err, datadir.ErrDamaged)
	for _, want := range []Vote{{}, {Term: 7, For: 1<<64 - 1}} {
		assert.NilError(t, WriteVote(path, want))
		got, err := ReadVote(path)
		assert.NilError(t, err)
		assert.Equal(t, got, want)
	}
	assert.NilError(t, os.WriteFile(path, storedBase{}.encode(), 0o600))
	_, err = ReadVote(path)
	assert.ErrorIs(t, err, datadir.ErrDamaged)
}

func TestEveryFlippedOrMissingByteOfASmallFileIsDamage(t *testing.T) {
	checkSmallFile(t, Vote{1, 2}.encode(), decodeVote)
	checkSmallFile(t, storedBase{Base{1, 2, 3, []byte("members")}, 4}.encode(), decodeBase)
	checkSmallFile(t, EndMark{1, 2, 3, true, "boot"}.encode(), decodeEndMark)
}

func checkSmallFile[T any](t *testing.T, data []byte, decode func([]byte) (T, error)) {
	t.Helper()
	for i := range data {
		_, err := decode(data[:i])
		assert.ErrorIs(t, err, datadir.ErrDamaged)
		flipped := slices.Clone(data)
		flipped[i] ^= 2
		_, err = decode(flipped)
		assert.ErrorIs(t, err, datadir.ErrDamaged)
	}
	data[8]++
	binary.LittleEndian.PutUint32(data[4:], crc32.Checksum(data[8:], castagnoli))
	_, err := decode(data)
	assert.Assert(t, errors.Is(err, log.ErrVersion) && !errors.Is(err, datadir.ErrDamaged), err)
}

func FuzzDecodeBatch(f *testing.F) {
	f.Add(batchEntry(1, 1, 1, 3, 5).GetData())
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := DecodeBatch(data)
		if err != nil {
			return
		}
		assert.Assert(t, len(b.Records) > 0 && b.Version >= 1)
		for _, rec := range b.Records {
			assert.Equal(t, cap(rec), len(rec))
		}
		again, err := DecodeBatch(b.Encode())
		assert.NilError(t, err)
		assert.DeepEqual(t, again, b)
	})
}

// The input is tried as a file, and as the body of one, which gets past the checksum.
func FuzzSmallFiles(f *testing.F) {
	f.Add(Vote{1, 2}.encode())
	f.Add(storedBase{Base{1, 2, 3, []byte("members")}, 4}.encode())
	f.Add(EndMark{1, 2, 3, true, "boot"}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, file := range [][]byte{data, frame(voteMagic, data), frame(baseMagic, data), frame(endMagic, data)} {
			if m, err := decodeEndMark(file); err == nil {
				again, err := decodeEndMark(m.encode())
				assert.NilError(t, err)
				assert.Equal(t, again, m)
			}
			if v, err := decodeVote(file); err == nil {
				assert.DeepEqual(t, v.encode()[fileHeaderBytes:], file[fileHeaderBytes:][:voteBytes])
			}
			if b, err := decodeBase(file); err == nil {
				assert.DeepEqual(t, b.encode()[fileHeaderBytes:], file[fileHeaderBytes:])
			}
		}
	})
}

func FuzzReplay(f *testing.F) {
	f.Add(record(f, 0, run(1, 1, 1)[0]), record(f, 1, run(1, 1, 2)[0]), record(f, 1, nil))
	f.Add(record(f, 1, run(1, 1, 1)[0]), record(f, 1, run(2, 2, 1)[0]), record(f, 3, run(3, 3, 2)[0]))
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		c := newContents(storedBase{})
		for i, rec := range [][]byte{first, second, third} {
			if err := c.replay(position(i+1), rec); err != nil {
				assert.Assert(t, errors.Is(err, datadir.ErrDamaged) || errors.Is(err, log.ErrVersion), err)
				return
			}
			assert.Assert(t, c.commit <= c.last && c.last <= uint64(i+1))
		}
	})
}
