package audit

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"queend/bench/internal/benchtest"
	"queend/bench/internal/cli"
)

func TestMain(m *testing.M) { os.Exit(benchtest.Run(m)) }

// forgetful returns a function that resets a broker's data to its state at the first kill.
func forgetful(t *testing.T) func(dir string) error {
	before := t.TempDir()
	saved := false
	return func(dir string) error {
		data := filepath.Join(dir, "data")
		if !saved {
			saved = true
			return os.CopyFS(before, os.DirFS(data))
		}
		if err := os.RemoveAll(data); err != nil {
			return err
		}
		return os.CopyFS(data, os.DirFS(before))
	}
}

// The audit must detect a broker that loses acknowledged data.
func TestAForgetfulBrokerIsFoundOut(t *testing.T) {
	benchtest.NeedRecords(t, RecordsDir)
	records, err := readRecords(RecordsDir)
	if err != nil {
		t.Fatal(err)
	}
	c := crashConfig{Common: cli.Common{Binary: benchtest.Binary, Dir: t.TempDir(), Limit: 30 * time.Second}, kills: 5, seed: 1, rate: 3000,
		workers: 2, lease: 1, up: 300 * time.Millisecond, drain: 5 * time.Second, harm: forgetful(t)}
	var out bytes.Buffer
	err = c.kill(t.Context(), thin(records, 500), &out)
	if err == nil {
		t.Fatalf("nothing was found\n%s", out.String())
	}
	t.Log(err)
}
