package scenario

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"queend/bench/internal/load"
	"queend/bench/internal/peers"
)

func TestARestoredBrokerRunsUntilItsBaseIsUploaded(t *testing.T) {
	const series = "queend_backup_base_timestamp_seconds"
	scrapes := 0
	err := awaitBase(t.Context(), func() (samples, error) {
		scrapes++
		return samples{series: float64(scrapes / 3)}, nil
	})
	if err != nil || scrapes != 3 {
		t.Errorf("the wait ended after %d scrapes, want 3 (%v)", scrapes, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err = awaitBase(ctx, func() (samples, error) { return samples{series: 0}, nil })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled wait: %v", err)
	}
}

func TestThePeakMemoryOfARestoreIsItsOwn(t *testing.T) {
	large, err := syscall.Mmap(-1, 0, 256<<20, syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON|syscall.MAP_POPULATE)
	if err == nil {
		err = syscall.Munmap(large)
	}
	if err != nil {
		t.Fatal(err)
	}
	// The script holds 16 MB for a moment, and releases them before it ends.
	dir := t.TempDir()
	script := filepath.Join(dir, "queend")
	if err := os.WriteFile(script, []byte("#!/bin/sh\nx=$(printf %16777216s)\nunset x\nsleep 0.3\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	system, err := peers.Makers["queend"](&peers.Factory{Binary: script}, dir, load.Shape{})
	if err != nil {
		t.Fatal(err)
	}
	m, err := measureRestore(t.Context(), &load.Fixture{System: system})
	if peak := m["restore_peak_rss_mb"]; err != nil || peak < 16 || peak > 128 {
		t.Errorf("the peak is %g MB, want 16 to 128 (%v)", peak, err)
	}
}
