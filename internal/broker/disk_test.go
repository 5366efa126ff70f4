package broker

import (
	"context"
	"errors"
	"strings"
	"testing"

	"queend/internal/engine"
)

// refused fails unless err is a refusal with the code.
func refusedWith(t *testing.T, code engine.ErrorCode, err error) {
	t.Helper()
	var r *engine.Refusal
	if !errors.As(err, &r) || r.Code != code {
		t.Fatalf("%v, want %s", err, code)
	}
}

func TestPushesAreRefusedWhileTheDiskIsNearlyFull(t *testing.T) {
	used := uint64(50)
	cfg := testConfig(t.TempDir(), newClock())
	cfg.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	b := openTest(t, cfg)
	for _, step := range []struct {
		used uint64
		full bool
	}{{50, false}, {84, false}, {85, true}, {99, true}, {82, true}, {80, true}, {79, false}, {84, false}} {
		used = step.used
		b.Engine.Disk.Check()
		if full, _ := b.Engine.Disk.Full(); full != step.full {
			t.Fatalf("at %d percent full is %v", used, full)
		}
		release, err := b.Engine.Admission.Admit(context.Background(), 10)
		if step.full {
			refusedWith(t, engine.CodeStorageFull, err)
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		release()
	}
}

// Setting only the high mark, below the default low mark, must not make the gate oscillate.
func TestAHighMarkBelowTheLowOneIsBoth(t *testing.T) {
	used := uint64(40)
	cfg := testConfig(t.TempDir(), newClock())
	cfg.DiskHighPct, cfg.DiskLowPct = 50, 80
	cfg.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	b := openTest(t, cfg)
	for _, step := range []struct {
		used uint64
		full bool
	}{{49, false}, {60, true}, {60, true}, {60, true}, {50, true}, {49, false}, {49, false}} {
		used = step.used
		b.Engine.Disk.Check()
		if full, _ := b.Engine.Disk.Full(); full != step.full {
			t.Fatalf("at %d percent full is %v", used, full)
		}
	}
}

func TestTheDefaultGateAlsoNeedsLittleFreeSpace(t *testing.T) {
	const total = 256 // GiB, as are the steps
	f := func(high, low int64, free []uint64, want, says string) {
		t.Helper()
		left := uint64(total)
		cfg := testConfig(t.TempDir(), newClock())
		cfg.DiskHighPct, cfg.DiskLowPct = high, low
		cfg.StatDisk = func(string) (uint64, uint64, error) { return (total - left) << 30, total << 30, nil }
		b := openTest(t, cfg)
		var got []string
		said := ""
		for _, left = range free {
			b.Engine.Disk.Check()
			release, err := b.Engine.Admission.Admit(context.Background(), 1)
			if err == nil {
				release()
				got = append(got, "open")
				continue
			}
			refusedWith(t, engine.CodeStorageFull, err)
			got, said = append(got, "closed"), err.Error()
		}
		if strings.Join(got, " ") != want || !strings.Contains(said, says) {
			t.Errorf("marks %d and %d: %v, want %s; the last refusal is %q", high, low, got, want, said)
		}
	}
	f(0, 0, []uint64{33, 5, 4, 5, 6}, "open open closed closed open",
		"98% is used and 5368709120 bytes (5.0 GiB) are free; pushes stop at 85% with less than 5 GiB free (the default of QUEEN_DISK_HIGH_PCT)")
	f(85, 0, []uint64{40, 33, 45, 52}, "open closed closed open", "QUEEN_DISK_HIGH_PCT=85 and resume below QUEEN_DISK_LOW_PCT=80")
	f(0, 50, []uint64{33, 4, 100, 129}, "open closed closed open", "resume below QUEEN_DISK_LOW_PCT=50")
}

func TestAPushThatGetsNoWriteBudgetIsRefusedAfterTheHold(t *testing.T) {
	cfg := testConfig(t.TempDir(), newClock())
	cfg.AdmitBytes, cfg.AdmitHoldMS = 100, 1
	b := openTest(t, cfg)
	release, err := b.Engine.Admission.Admit(context.Background(), 80)
	if err != nil {
		t.Fatal(err)
	}
	_, err = b.Engine.Admission.Admit(context.Background(), 80)
	refusedWith(t, engine.CodeOverloaded, err)
	release()
	if release, err = b.Engine.Admission.Admit(context.Background(), 80); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err = b.Engine.Admission.Admit(ctx, 80)
	refusedWith(t, engine.CodeTimeout, err)
	release()
}

func TestAFullDiskTakesSmallResultsSoThatItCanBeDrainedJ4(t *testing.T) {
	used := uint64(0)
	r := newRig(t, func(c *engine.Config) {
		c.StatDisk = func(string) (uint64, uint64, error) { return used, 100, nil }
	})
	r.pushTo("q", "", "a")
	held := r.pop(1)
	used = 99
	r.must(r.b.Maintain())
	r.must(errorOfRead(held.report("a", "1")))
	items := ackCallOf(t, held.Messages[0].PartitionUUID, held.LeaseID.String(), "a=completed")
	items[0].Result = []byte(strings.Repeat("1", 4<<10+1))
	r.wantCode(errorOfRead(r.ackEitherWay(held.Group, items)), engine.CodeStorageFull)
	held.completeWith("a", strings.Repeat("1", 4<<10))
	r.states("a=completed")
}
