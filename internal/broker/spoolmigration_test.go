package broker

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/encryption"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/segment"
)

// oldSpool is a stopped broker that is about to find spool files. Its queue detects no duplicates.
type oldSpool struct {
	*rig
	dir string
}

func newOldSpool(t *testing.T, drained state.SpoolPosition, changes ...func(*engine.Config)) oldSpool {
	r := newRig(t, changes...)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	r.maintenance(true)
	r.b.Engine.Locked(func() {
		rec := r.b.Engine.Begin()
		rec.Add(&state.SpoolDrained{SpoolPosition: drained})
		r.b.Engine.Commit(rec)
	})
	r.close()
	return oldSpool{r, filepath.Join(r.cfg.Dir, "spool")}
}

// spoolRecords returns a record for each word.
func spoolRecords(txns string) (data []byte) {
	for txn := range strings.FieldsSeq(txns) {
		m := segment.Message{TxnID: []byte(txn), Payload: []byte(`"` + txn + `"`)}
		copy(m.ID[:], txn)
		data = append(data, (&produce.SpoolRecord{
			Tenant: state.DefaultTenant, Queue: "q", Partition: "p", Message: m,
		}).Encode()...)
	}
	return data
}

func spoolFile(txns string) []byte { return append([]byte("QSPOOL01"), spoolRecords(txns)...) }

func (s oldSpool) put(name string, data []byte) {
	path := filepath.Join(s.dir, name)
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, data, 0o600))
}

func (s oldSpool) putFile(number int, data []byte) { s.put(fmt.Sprintf("%020d.spool", number), data) }

func (s oldSpool) putFailed(number, at int, data []byte) {
	s.put(fmt.Sprintf("failed/%020d-%d.bin", number, at), data)
}

// want drains the spool of the running broker. In setAside, a question mark stands for damaged bytes.
func (s oldSpool) want(pushed, setAside string) []produce.SetAside {
	s.Helper()
	found, err := produce.HasSpoolFiles(s.dir)
	assert.Assert(s, err == nil && !found, "files are left: %v", err)
	s.buffered(int64(len(strings.Fields(pushed))))
	s.maintenance(false)
	s.must(s.b.Producer.DrainSpool())
	s.pop(10_000).want(pushed)
	records, err := s.b.Producer.ListSetAside(s.Context(), "", 100)
	s.must(err)
	var got []string
	for _, record := range records {
		got = append(got, map[bool]string{true: "?", false: string(record.Message.TxnID)}[record.Damaged])
	}
	assert.Equal(s, strings.Join(got, " "), setAside)
	return records
}

func TestSpoolFilesMoveIntoTheLogInOrderFromTheDrainedPosition(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{File: 9, Offset: int64(len(spoolFile("drained")))})
	s.putFile(8, spoolFile("doubtful"))
	s.putFile(9, spoolFile("drained a b"))
	s.putFile(10, spoolFile("c d"))
	s.open()
	s.spoolTo("q", "p", "new")
	s.reopen()
	s.want("a b c d new", "doubtful")
}

func TestALargeSpoolFileMovesInStepsThatAreFlushed(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{}, func(c *engine.Config) { c.TailBytes = 64 << 10 })
	var txns []string
	for i := range 9000 {
		txns = append(txns, fmt.Sprint("m", i))
	}
	s.putFile(1, spoolFile(strings.Join(txns, " ")))
	s.open()
	assert.Assert(t, s.b.Engine.State.TailBytes.Load() < s.cfg.TailBytes)
	s.cfg.TailBytes = 0 // or the drain would wait for a flush
	s.reopen()
	s.want(strings.Join(txns, " "), "")
}

func TestASpoolFileThatReappearsIsNotMovedAgain(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{})
	for range 2 {
		s.putFailed(1, 8, spoolRecords("failed"))
		s.putFile(2, spoolFile("a b"))
		s.open()
		s.must(s.b.Maintain())
		s.close()
	}
	s.putFile(2, spoolFile("c d")) // only its name is the same
	s.open()
	s.want("a b c d", "failed")
	s.later(31 * state.Day)
	s.must(s.b.Maintain())
	assert.Equal(t, s.b.Engine.State.Rows.Count(state.MigratedFileRow("")), 0)
}

func TestWhatAnOldSpoolHasSetAsideStaysSoOnce(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{File: 2, Offset: 8})
	s.putFailed(1, 100, spoolRecords("second"))
	s.putFailed(1, 20, spoolRecords("first"))
	s.putFailed(1, 200, []byte("damaged"))
	// The drain has not passed these, so it tries the one again, and finds the other again.
	s.putFailed(2, 8, spoolRecords("a"))
	s.putFailed(2, len(spoolFile("a b")), []byte("torn"))
	s.put(fmt.Sprintf("failed/%020d-8.bin.tmp", 2), spoolRecords("a")[:20])
	s.putFile(2, append(spoolFile("a b"), "torn"...))
	s.open()
	records := s.want("a b", "first second ? ?")
	assert.Equal(t, string(records[2].Raw)+" "+string(records[3].Raw), "damaged torn")
}

func TestDamageInASpoolFileIsSetAsideAlone(t *testing.T) {
	first, second := len(spoolFile("first")), len(spoolFile("first second"))
	for at := range second {
		s := newOldSpool(t, state.SpoolPosition{})
		file := spoolFile("first second third")
		file[at] ^= 1
		s.putFile(1, file)
		s.open()
		switch {
		case at < len("QSPOOL01"):
			s.want("first second third", "")
		case at < first:
			assert.DeepEqual(t, s.want("second third", "?")[0].Raw, file[len("QSPOOL01"):first])
		default:
			assert.DeepEqual(t, s.want("first third", "?")[0].Raw, file[first:second])
		}
		s.close()
	}
}

func TestTornSpoolFilesStopNothing(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{})
	torn := spoolFile("a b")
	for i, data := range [][]byte{torn[:len(torn)-3], nil, []byte("QSP"), make([]byte, 12), spoolFile("c")} {
		s.putFile(i+1, data)
	}
	s.open()
	s.want("a c", "? ?")
}

func TestSpoolFilesAreFoundInTheDataDirectoryAndInTheOneThatIsNamed(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{})
	s.putFile(1, spoolFile("a"))
	s.dir = t.TempDir()
	s.putFile(1, spoolFile("b"))
	s.put("notes.txt", []byte("not the broker's"))
	s.cfg.SpoolDir = s.dir
	s.open()
	s.want("a b", "")
	assert.Equal(t, len(byName(t, s.dir)), 1)
}

func TestASpoolFileThatCannotBeReadStopsTheStartAndLosesNothing(t *testing.T) {
	s := newOldSpool(t, state.SpoolPosition{})
	s.putFile(1, spoolFile("a"))
	s.putFile(3, spoolFile("c"))
	unreadable := filepath.Join(s.dir, fmt.Sprintf("%020d.spool", 2))
	s.must(os.Mkdir(unreadable, 0o700))
	_, err := Open(s.cfg)
	assert.ErrorContains(t, err, unreadable)
	s.must(os.Remove(unreadable))
	s.putFile(2, spoolFile("b"))
	s.open()
	s.want("a b c", "")
}

func TestAWrongKeyIsNoticedInASpoolFile(t *testing.T) {
	right := bytes.Repeat([]byte{7}, 32)
	s := newOldSpool(t, state.SpoolPosition{}, func(c *engine.Config) {
		c.EncryptionKey, c.EncryptionRequired = right, true
	})
	s.open()
	m := segment.Message{TxnID: []byte("a")}
	m.Payload, m.Encrypted, _ = s.b.Producer.Protect(true, []byte(`"a"`), nil)
	s.close()
	rec := produce.SpoolRecord{Tenant: state.DefaultTenant, Queue: "q", Partition: "p", Message: m}
	s.putFile(1, slices.Concat(spoolFile(""), rec.Encode()))
	wrong := s.cfg
	wrong.EncryptionKey = bytes.Repeat([]byte{8}, 32)
	_, err := Open(wrong)
	assert.ErrorIs(t, err, encryption.ErrEncryptionKey)
	s.open()
	s.want("a", "")
}
