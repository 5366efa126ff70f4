//go:build linux

package crash

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/log"
	"queend/segment"
	"queend/test/fusedisk"
)

// migratedPushes is more than one step of the migration takes.
const migratedPushes = produce.PartItems + 20

// oldSpoolFiles returns the disk of a stopped broker with spool files. Two records must end up set aside.
func oldSpoolFiles(t *testing.T, m *fusedisk.Mount) *fusedisk.Image {
	s := emptyDisk(t, m)
	assert.Assert(t, s.open(m, true), "the broker does not start")
	s.do(call{Op: "spool", On: true})
	s.do(call{Op: "close"})
	s.c.ended()
	records := func(head string, from, to int) []byte {
		data := []byte(head)
		for i := from; i < to; i++ {
			number := []byte(strconv.Itoa(i))
			rec := produce.SpoolRecord{Tenant: state.DefaultTenant, Queue: spooledQueue, Partition: "p"}
			rec.Message = segment.Message{TxnID: number, Payload: number}
			data = append(data, rec.Encode()...)
		}
		return data
	}
	image := s.d.Now()
	for name, data := range map[string][]byte{
		"failed/00000000000000000001-8.bin": records("", -1, 0),
		"failed/00000000000000000002-8.bin": records("", 0, 1), // the drain has not passed it
		"00000000000000000002.spool":        append(records("QSPOOL01", 0, 10), "torn"...),
		"00000000000000000003.spool":        records("QSPOOL01", 10, migratedPushes),
	} {
		image.SetFile("/data/spool/"+name, data)
	}
	return image
}

// checkMigrated starts a broker on an image. It counts the records before the drain, which would drop a duplicate.
func checkMigrated(t *testing.T, name string, image *fusedisk.Image) {
	dir, err := os.MkdirTemp(scratchDir(), "queend-image-")
	assert.NilError(t, err)
	defer func() { assert.NilError(t, os.RemoveAll(dir)) }()
	assert.NilError(t, image.WriteTo(dir))
	r := &rig{ahead: &atomic.Int64{}}
	cfg := r.config(dir + "/data")
	cfg.Manual, cfg.TailBytes = true, 0 // the drain must not wait for a flush
	r.b, err = broker.Open(cfg)
	assert.NilError(t, err, name)
	ended, cancel := context.WithCancel(t.Context())
	cancel() // no checkpoint at the end
	defer func() { assert.NilError(t, r.b.Close(ended), name) }()

	status, err := r.b.Admin.SetMaintenance(t.Context(), false)
	assert.NilError(t, err, name)
	assert.Assert(t, status.Buffered == migratedPushes && status.FailedFiles == 2, "%s: %+v", name, status)
	assert.NilError(t, r.b.Producer.DrainSpool(), name)
	all := consume.PopRequest{Tenant: state.DefaultTenant, Queue: spooledQueue, Batch: migratedPushes}
	got, err := r.b.Consumer.Pop(t.Context(), all)
	assert.NilError(t, err, name)
	assert.Equal(t, len(got.Messages), migratedPushes, name)
	for i := range got.Messages {
		assert.Equal(t, string(got.Messages[i].Payload), strconv.Itoa(i), name)
	}
}

func TestPowerCutWhileSpoolFilesAreMigrated(t *testing.T) {
	m := newMount(t, fusedisk.ChangesOnly)
	before, seen := oldSpoolFiles(t, m), map[uint64]bool{}
	for i, mode := range modes {
		s := &session{t: t, d: fusedisk.New(before), h: &history{}, sync: mode.sync, writer: writerOf(i)}
		assert.Assert(t, s.open(m, true), "the broker does not start")
		s.c.kill()
		s.d.Cut()
		ops := s.d.Trace()
		for w := fusedisk.NewState(s.d.Base, ops); w.At < len(ops); {
			w.Step()
			for v := range fusedisk.Variants {
				image := w.Image(&fusedisk.Variants[v], seed()+uint64(v))
				sampled := !testing.Short() || (uint64(w.At+v)+seed())%5 == 0
				if sampled && !seen[image.Sum()] {
					seen[image.Sum()] = true
					checkMigrated(t, fmt.Sprint(mode.name, ", cut after ", stepName(ops, w.At), ", variant ", v), image)
				}
			}
		}
	}
	t.Logf("CRASH_SEED=%d: %d different images", seed(), len(seen))
}

// A start may fail with the call. The next one must succeed, also after a power cut.
func TestEveryCallOfASpoolMigrationFailsOnce(t *testing.T) {
	m := newMount(t, fusedisk.EveryCall)
	before := oldSpoolFiles(t, m)
	run := func(f *callFault) {
		s := &session{t: t, d: fusedisk.New(before), h: &history{}, sync: log.SyncNever, writer: writerOf(f.nth)}
		f.d, f.counts, s.d.Fail = s.d, map[string]int{}, f.step
		s.open(m, true)
		s.c.kill()
		s.d.Cut()
		name := fmt.Sprintf("%s number %d (%s)", f.class, f.nth, f.path)
		checkMigrated(t, name, s.d.Now())
		checkMigrated(t, name+" and a cut", s.d.AfterCut(&fusedisk.Variants[fusedisk.AllLost], seed()))
	}
	clean := &callFault{}
	run(clean)
	for _, class := range slices.Sorted(maps.Keys(clean.counts)) {
		for i := range clean.counts[class] {
			if !testing.Short() || uint64(i) == seed()%uint64(clean.counts[class]) {
				run(&callFault{class: class, nth: i + 1, repeat: true})
			}
		}
	}
}
