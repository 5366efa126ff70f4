package spool

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/iotest"

	"queend"
	"queend/internal/core/state"
	"queend/segment"
)

// FuzzSpoolFile drains a spool file of any bytes: every byte after the magic
// is in a record or set aside, in order, and the reading comes to an end.
func FuzzSpoolFile(f *testing.F) {
	path := filepath.Join(f.TempDir(), "1"+Suffix)
	f.Add([]byte(Magic))
	f.Add([]byte("QSPOOL02"))
	f.Add(exampleFile())
	f.Add(append(exampleFile()[:60], exampleFile()[20:]...))
	f.Fuzz(func(t *testing.T, file []byte) {
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := countRecords(path, int64(len(Magic))); err != nil {
			t.Fatal(err)
		}
		r, err := OpenReader(path, int64(len(Magic)))
		if err != nil {
			return
		}
		defer r.Close()
		at := min(int64(len(Magic)), int64(len(file)))
		for {
			rec, damaged, err := r.Next()
			switch {
			case err == io.EOF:
				if at != int64(len(file)) {
					t.Fatalf("the end is at %d of %d bytes", at, len(file))
				}
				return
			case errors.Is(err, ErrDamaged):
				if len(damaged) == 0 || !bytes.Equal(damaged, file[at:at+int64(len(damaged))]) {
					t.Fatalf("set aside %q at %d", damaged, at)
				}
				at += int64(len(damaged))
			case err != nil:
				t.Fatal(err)
			case rec.At != at || rec.End <= at:
				t.Fatalf("a record from %d to %d, behind %d", rec.At, rec.End, at)
			default:
				at = rec.End
			}
		}
	})
}

// FuzzDecode checks that a record is accepted alone exactly as it was written.
func FuzzDecode(f *testing.F) {
	first, second := Cut(exampleFile()[len(Magic):])
	for _, seed := range [][]byte{first, second, first[:len(first)-1], slices.Concat(first, second), nil} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		rec, err := Decode(raw)
		switch valid := bytes.Equal(raw, first) || bytes.Equal(raw, second); {
		case err != nil && (valid || !errors.Is(err, ErrDamaged)):
			t.Fatal(err)
		case err == nil && rec.Size != len(raw):
			t.Fatalf("a record of %d bytes in %d", rec.Size, len(raw))
		case valid && !bytes.Equal(raw, AppendRecord(nil, rec.Tenant, rec.Queue, rec.Partition, &rec.Message)):
			t.Fatalf("decoded %+v", rec)
		}
	})
}

// exampleFile is a spool file with one message that has every part, and one that has none.
func exampleFile() []byte {
	id := queend.ID{0: 1, 6: 0x70, 15: 1}
	file := AppendRecord([]byte(Magic), state.DefaultTenant, "q", "p", &segment.Message{
		ID: id, TxnID: []byte("txn"), TraceID: id, Producer: []byte("sub"), HasProducer: true,
		Headers: []byte(`{"h":"v"}`), Encrypted: true, Payload: []byte(`{"n":1}`),
	})
	return AppendRecord(file, state.DefaultTenant, "q", "p", &segment.Message{ID: id, TxnID: id.Append(nil), Payload: []byte(`null`)})
}

// A spool file is deleted once it has been read to its end, and damaged records
// are set aside. A read error must be taken for neither.
func TestASpoolReadErrorIsNeitherTheEndNorDamage(t *testing.T) {
	record := AppendRecord(nil, state.DefaultTenant, "q", "", &segment.Message{Payload: []byte("1")})
	file := slices.Concat(record, record)
	for good := range len(file) {
		in := io.MultiReader(bytes.NewReader(file[:good]), iotest.ErrReader(syscall.EIO))
		r := &Reader{in: bufio.NewReader(in), size: int64(len(file))}
		var err error
		for err == nil {
			_, _, err = r.Next()
		}
		if !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDamaged) {
			t.Fatalf("a read error after %d bytes: %v", good, err)
		}
	}
}
