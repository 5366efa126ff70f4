package fsck

import (
	"encoding/binary"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"gotest.tools/v3/assert"

	"queend/internal/state"
)

// FuzzLogOf checks that the records of the three logs are told apart whatever their numbers are, and
// that any bytes can be dumped as a record of a member.
func FuzzLogOf(f *testing.F) {
	f.Add(uint32(0), uint32(0), []byte(nil))
	f.Add(uint32(1), uint32(0), []byte("\x01\x00\x00\x00\x00\x00\x00\x00\x00")) // this tag looks like Raft's version
	f.Add(uint32(257), uint32(255), []byte("12345678"))
	f.Fuzz(func(t *testing.T, number, microseconds uint32, data []byte) {
		rec := state.NewRecord(1_700_000_000*state.Second + int64(microseconds))
		rec.Add(&state.IDsGone{Partition: 1, Below: 2})
		assert.Equal(t, logOf(rec.Encoder.Buf), singleLog)

		tag := binary.LittleEndian.AppendUint64(nil, uint64(number))
		assert.Equal(t, logOf(tag), storageJournal)
		assert.Equal(t, logOf(append(tag, rec.Encoder.Buf...)), storageJournal)

		commit := append([]byte{1}, tag...)
		entry, err := proto.Marshal(&raftpb.Entry{Term: new(uint64(1)), Index: new(uint64(number) + 1), Data: data})
		assert.NilError(t, err)
		assert.Equal(t, logOf(commit), raftLog)
		assert.Equal(t, logOf(append(commit, entry...)), raftLog)

		d := &dumper{visit: func(Item) error { return nil }}
		for _, raw := range [][]byte{data, append(commit, entry...)} {
			if logOf(raw) == storageJournal {
				assert.NilError(t, d.journalRecord(0, 1, raw))
			} else if err := d.raftRecord(0, 1, raw); err != nil {
				assert.ErrorContains(t, err, "version")
			}
		}
	})
}
