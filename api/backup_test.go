package api

import (
	"io"
	"strings"
	"testing"

	"queend/internal/backup"
)

func TestABackupIsCompleteAndRecordsItsPointInTime(t *testing.T) {
	h := served(t)
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`)
	got := h.do("POST", "/internal/backup", "")
	names := map[string]bool{}
	sink := backup.ArchiveSink{File: func(name string, _ int64, r io.Reader) error {
		names[name] = true
		_, err := io.Copy(io.Discard, r)
		return err
	}}
	p, err := backup.ReadArchive(strings.NewReader(got.body), sink)
	if got.status != 200 || err != nil || p.LSN == 0 || p.Time.IsZero() || !names["FORMAT"] || len(names) < 4 {
		t.Fatalf("%d, %v, %+v, %v", got.status, err, p, names)
	}
}

func TestABackupRefusesAnUnclearLocalOnly(t *testing.T) {
	h := served(t)
	is(t, h.ask(400, "POST", "/internal/backup?localOnly=maybe", ""), "code", "bad_request")
}

// A backup leaves out the segment files its reader has, and nothing else.
func TestABackupLeavesOutOnlySegmentsThatTheReaderHas(t *testing.T) {
	h := served(t)
	h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`)
	names := func(body string) (sent, kept map[string]bool) {
		sent, kept = map[string]bool{}, map[string]bool{}
		got := h.do("POST", "/internal/backup", body)
		if _, err := backup.ReadArchive(strings.NewReader(got.body), backup.ArchiveSink{
			File: func(name string, _ int64, r io.Reader) error {
				sent[name] = true
				_, err := io.Copy(io.Discard, r)
				return err
			},
			Kept: func(name string, _ int64, _ string) error { kept[name] = true; return nil },
		}); err != nil {
			t.Fatal(err)
		}
		return sent, kept
	}
	all, none := names("")
	segment := ""
	for name := range all {
		if strings.HasPrefix(name, "segments/") {
			segment = name
		}
	}
	if segment == "" || len(none) != 0 {
		t.Fatalf("%v, kept %v", all, none)
	}
	sent, kept := names(`{"have":["` + segment + `","FORMAT","segments/none.seg"]}`)
	if sent[segment] || !sent["FORMAT"] || len(kept) != 1 || !kept[segment] {
		t.Errorf("%v, kept %v", sent, kept)
	}
	is(t, h.ask(400, "POST", "/internal/backup", `{"have":"x"}`), "error", "bad body: have must be an array of strings")
}
