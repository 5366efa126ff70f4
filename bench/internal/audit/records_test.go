package audit

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"queend/bench/internal/benchtest"
)

func TestMissingRecordsAreNamed(t *testing.T) {
	_, err := readRecords(t.TempDir())
	if !errors.Is(err, errNoRecords) {
		t.Fatalf("got %v", err)
	}
}

func TestRecordsKeepTheBytesOfTheirFile(t *testing.T) {
	benchtest.NeedRecords(t, RecordsDir)
	records, err := readRecords(RecordsDir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(RecordsDir, "iso_3166-2.json"))
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, r := range records {
		if r.queue != "iso_3166-2" {
			continue
		}
		n++
		if !bytes.Contains(text, r.payload) || !bytes.Contains(r.payload, []byte("\n")) {
			t.Fatalf("%s is not as it stands in the file:\n%s", r.id, r.payload)
		}
	}
	if n < 1000 || len(records) < 10000 {
		t.Errorf("%d records, %d of iso_3166-2", len(records), n)
	}
}
