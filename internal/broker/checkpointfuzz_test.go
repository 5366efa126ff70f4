package broker

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"

	"queend"
	"queend/index"
	"queend/internal/disk/codec"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// checkpointDir is a data directory without a log, into which a fuzzer writes checkpoints.
type checkpointDir struct {
	dir  *datadir.Dir
	base []byte // a valid checkpoint
}

// chainPrev is the position of the previous checkpoint's number in a header.
const chainPrev = 28

// exampleSegment is the size of the one segment file that is there.
const exampleSegment = 1000

func newCheckpointDir(t testing.TB) checkpointDir {
	dir, err := datadir.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir.Close()
	h := checkpointDir{dir, chainFileOf(exampleSnapshots())}
	if err := os.WriteFile(h.dir.Segment(1), make([]byte, exampleSegment), 0o600); err != nil {
		t.Fatal(err)
	}
	return h
}

// put writes a checkpoint, which the caller must remove.
func (h checkpointDir) put(t testing.TB, name string, file []byte) (path string) {
	path = filepath.Join(h.dir.Checkpoints(), name)
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// load reads a file as recovery does, and a delta on top of h.base. The result must be an error,
// or a state that a broker can run on.
func (h checkpointDir) load(t testing.TB, file []byte) error {
	name := "00000000000000000001.base"
	if len(file) >= datadir.CheckpointHeaderSize && binary.LittleEndian.Uint64(file[chainPrev:]) != 0 {
		name = "00000000000000000002.delta"
		defer os.Remove(h.put(t, "00000000000000000001.base", h.base)) //nolint:errcheck // in a temporary directory
	}
	defer os.Remove(h.put(t, name, file)) //nolint:errcheck // in a temporary directory
	found, err := datadir.FindChains(h.dir.Checkpoints())
	if err != nil {
		return err
	}
	b, err := newBroker(engine.Config{Dir: h.dir.Path, StatDisk: emptyDisk, Now: func() int64 { return 1_700_000_000 * state.Second }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Store.Close()
	r := &store.Recovery{State: b.Engine.State, Dir: h.dir, Logger: b.Engine.Config.Log}
	if _, _, err := r.LoadChain(found); err != nil {
		return err
	}
	if err := r.CheckConsistent(); err != nil {
		return err
	}
	if err := b.checkSettings(); err != nil {
		return err
	}
	b.restore()
	return nil
}

// fixChecksums repairs a checkpoint's checksums as far as its structure can be followed, and makes
// it the first base or its delta. It skips frames that claim more than a MiB, which would slow the
// fuzzer.
func fixChecksums(file []byte) {
	if len(file) < datadir.CheckpointHeaderSize {
		return
	}
	sum := func(b []byte) {
		binary.LittleEndian.PutUint32(b[len(b)-4:], crc32.Checksum(b[:len(b)-4], crcTable))
	}
	serial := uint64(1)
	if binary.LittleEndian.Uint64(file[chainPrev:]) != 0 {
		serial = 2
		binary.LittleEndian.PutUint64(file[chainPrev:], 1)
	}
	binary.LittleEndian.PutUint64(file[12:], serial)
	binary.LittleEndian.PutUint64(file[20:], 1)
	sum(file[:datadir.CheckpointHeaderSize])
	pos, frames := datadir.CheckpointHeaderSize, uint32(0)
	for len(file)-pos >= datadir.CheckpointFrameHeaderSize {
		b := file[pos:]
		stored := binary.LittleEndian.Uint32(b)
		if stored == 0 {
			if len(b) >= datadir.CheckpointTrailerSize {
				binary.LittleEndian.PutUint32(b[4:], frames)
				binary.LittleEndian.PutUint64(b[16:], uint64(len(file)))
				sum(b[:datadir.CheckpointTrailerSize])
			}
			return
		}
		if uint64(stored) > uint64(len(b)-datadir.CheckpointFrameHeaderSize) ||
			binary.LittleEndian.Uint32(b[4:]) > 1<<20 {
			return
		}
		data := b[datadir.CheckpointFrameHeaderSize : datadir.CheckpointFrameHeaderSize+stored]
		binary.LittleEndian.PutUint32(b[8:], frameSum(serial, frames, b[:8], data))
		pos += datadir.CheckpointFrameHeaderSize + int(stored)
		frames++
	}
}

// FuzzCheckpointFile reads whole checkpoint files, with checksums as they come
// and with right ones. The seeds under testdata are those of a running broker.
func FuzzCheckpointFile(f *testing.F) {
	h := newCheckpointDir(f)
	f.Add([]byte{}, false)
	f.Fuzz(func(t *testing.T, file []byte, resummed bool) {
		file = bytes.Clone(file)
		if resummed {
			fixChecksums(file)
		}
		_ = h.load(t, file) //nolint:errcheck // an error is a valid outcome
	})
}

// chainFileOf is the base checkpoint with these entries, in one frame.
func chainFileOf(entries []byte) []byte {
	file := append([]byte(datadir.CheckpointMagic), 1, 0, 0, 0) // version 1
	file = append(file, make([]byte, datadir.CheckpointHeaderSize-len(file))...)
	stored := chainEncoder().EncodeAll(entries, nil)
	file = binary.LittleEndian.AppendUint32(file, uint32(len(stored)))
	file = binary.LittleEndian.AppendUint32(file, uint32(len(entries)))
	file = slices.Concat(file, make([]byte, 4), stored, make([]byte, datadir.CheckpointTrailerSize))
	fixChecksums(file)
	return file
}

// chainEncoder is made once: that takes longer than what a fuzzer does with it.
var chainEncoder = sync.OnceValue(func() *zstd.Encoder {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		panic(err)
	}
	return enc
})

// cutEntries makes whole entries of any bytes: every length is cut to what is
// there.
func cutEntries(b []byte) []byte {
	b = bytes.Clone(b)
	for pos := 0; pos < len(b); {
		if len(b)-pos < 4 {
			return b[:pos]
		}
		n := min(binary.LittleEndian.Uint32(b[pos:]), uint32(len(b)-pos-4))
		binary.LittleEndian.PutUint32(b[pos:], n)
		pos += 4 + int(n)
	}
	return b
}

// FuzzCheckpointEntries loads any entries as a checkpoint without a fault in
// its frames: an error or a state, and memory in proportion.
func FuzzCheckpointEntries(f *testing.F) {
	h := newCheckpointDir(f)
	for _, entries := range exampleEntries(f) {
		f.Add(entries)
	}
	f.Fuzz(func(t *testing.T, entries []byte) {
		entries = cutEntries(entries)
		if len(entries) == 0 || len(entries) > datadir.CheckpointFrameBytes {
			return
		}
		file := chainFileOf(entries)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_ = h.load(t, file) //nolint:errcheck // an error is a valid outcome
		runtime.ReadMemStats(&after)
		if spent := after.TotalAlloc - before.TotalAlloc; spent > 64<<20+400*uint64(len(entries)) {
			t.Fatalf("%d bytes of entries took %d bytes of memory", len(entries), spent)
		}
	})
}

// exampleEntries are the snapshot of a small state, and each event alone.
func exampleEntries(t testing.TB) [][]byte {
	all := [][]byte{exampleSnapshots()}
	for _, raw := range goldenEvents(t) {
		var e codec.Encoder
		e.Entry(func(e *codec.Encoder) { e.Buf = append(e.Buf, raw...) })
		all = append(all, e.Buf)
	}
	return all
}

// exampleSnapshots are the entries of a checkpoint that has one of every record.
func exampleSnapshots() []byte {
	rec := state.NewRecord(state.Second)
	id := func(n byte) queend.ID { return queend.ID{0: 1, 6: 0x70, 15: n} }
	run := index.Run{File: 1, First: 0, Last: 4, PayloadFrom: 1, Pos: 24, Size: 35, Bytes: 36, LastTime: 37}
	for _, ev := range []state.Event{
		&state.QueueSet{ID: 1, UUID: id(1), Tenant: state.DefaultTenant, Name: "q.t", Namespace: "q", Task: "t", Options: state.DefaultOptions()},
		&state.PartitionNew{ID: 1, Queue: 1, UUID: id(2), Name: "p", Created: 6},
		&state.PartitionNew{ID: 2, Queue: 1, UUID: id(3), Created: 6, Internal: true},
		&state.GroupSet{ID: 1, Queue: 1, Name: "g", Mode: "all", Seed: state.BeforeAll, Start: state.BeforeAll, SeedMax: 2, Popped: true},
		&state.FileNew{ID: 1, Bytes: exampleSegment},
		&state.FileRuns{ID: 1, Runs: []state.PartitionRun{{Partition: 1, Run: run}}},
		&state.CursorSet{Partition: 1, Cursor: state.Cursor{Group: 1, Committed: 1, Inflight: &state.Inflight{Lease: id(4), LeaseUntil: 16, BatchEnd: 3, AttemptEnd: 3, Attempts: 1}}},
		&state.LabelSet{LabelKey: state.LabelKey{Tenant: state.DefaultTenant, Namespace: "q", Group: "g"}, Mode: "all", Seed: state.BeforeAll},
		&state.DeadLettered{ID: id(5), Queue: 1, Group: "g", Partition: 1, Offset: 0, StoredAt: 0},
		&state.SpoolDrained{SpoolPosition: state.SpoolPosition{File: 5, Offset: 39}},
		&state.RowSet{Row: state.Row{
			Key: state.Key{Space: "s", Name: "k"}, Version: 2, Expires: state.Minute, Value: "1",
		}},
		&state.VersionsUsed{Last: 3},
		&state.TimerSet{Timer: state.Timer{Key: state.Key{Space: "q.t", Name: "k"}, Due: state.Minute, Body: state.Address{Partition: 1, Offset: 2}}},
		&state.MetadataSet{Partition: 1, Group: 1, Text: "m"},
		&state.SwitchesSet{Switches: state.Switches{NoScheduling: true}},
	} {
		rec.Add(ev)
	}
	s := state.New()
	s.ApplyRecord(rec.Encoder.Buf)
	return entriesOf(s)
}

// entriesOf returns the entries of a base checkpoint of a state.
func entriesOf(s *state.State) []byte {
	entries := s.BeginSnapshot()
	rest := s.WalkSnapshot(true, math.MaxInt, func(some []byte) { entries = append(entries, some...) })
	return append(entries, rest...)
}

// goldenEvents returns the bytes of an example of every kind of event.
func goldenEvents(t testing.TB) (all [][]byte) {
	examples, err := os.ReadFile("../state/testdata/events.golden")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(examples)) {
		raw, err := hex.DecodeString(strings.Fields(line)[1])
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, raw)
	}
	return all
}

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// frameSum is the checksum of a frame, as the format defines it.
func frameSum(serial uint64, number uint32, lengths, stored []byte) uint32 {
	prefix := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint64(nil, serial), number)
	return crc32.Checksum(slices.Concat(prefix, lengths, stored), crcTable)
}
