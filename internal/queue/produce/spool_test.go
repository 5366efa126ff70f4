package produce

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"queend"
	"queend/internal/state"
	"queend/segment"
)

// exampleRecords returns one record that has every part, and one that has none.
func exampleRecords() (first, second []byte) {
	id := queend.ID{0: 1, 6: 0x70, 15: 1}
	full := SpoolRecord{state.DefaultTenant, "q", "p", segment.Message{
		ID: id, TxnID: []byte("txn"), TraceID: id, Producer: []byte("sub"), HasProducer: true,
		Headers: []byte(`{"h":"v"}`), Encrypted: true, Payload: []byte(`{"n":1}`),
	}}
	bare := SpoolRecord{
		state.DefaultTenant, "q", "p", segment.Message{ID: id, TxnID: id.Append(nil), Payload: []byte(`0`)},
	}
	return full.Encode(), bare.Encode()
}

// FuzzSpoolFile cuts any bytes with a record after them. Every byte must be in one piece, and the record must be found.
func FuzzSpoolFile(f *testing.F) {
	first, second := exampleRecords()
	for _, seed := range [][]byte{nil, first, first[:40], []byte("SPR"), slices.Concat(first[:30], first[12:])} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, before []byte) {
		var joined, last []byte
		file := slices.Concat(before, second)
		for rest := file; len(rest) > 0; {
			last, rest = CutSpoolRecord(rest)
			if len(last) == 0 {
				t.Fatal("an empty piece")
			}
			joined = append(joined, last...)
		}
		if !bytes.Equal(joined, file) || !bytes.Equal(last, second) {
			t.Fatalf("the pieces are %q, and the last is %q", joined, last)
		}
	})
}

// FuzzDecode checks that a record is accepted alone exactly as it was written.
func FuzzDecode(f *testing.F) {
	first, second := exampleRecords()
	for _, seed := range [][]byte{first, second, first[:len(first)-1], slices.Concat(first, second), nil} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		rec, err := DecodeSpoolRecord(raw)
		valid := bytes.Equal(raw, first) || bytes.Equal(raw, second)
		switch {
		case err != nil && !errors.Is(err, ErrDamagedSpool), err != nil && valid:
			t.Fatal(err)
		case valid && !bytes.Equal(raw, rec.Encode()):
			t.Fatalf("decoded %+v", rec)
		}
	})
}
