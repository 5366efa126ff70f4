package cluster

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"gotest.tools/v3/assert"
	"gotest.tools/v3/golden"

	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

// format3Sample is the directory of the only voter of a cluster. It never changes, and -update
// creates it only if it is missing.
const format3Sample = "testdata/formats/3/member.tar.gz"

// populateMember returns a stopped member with the messages 0 to 29 of push, and 30 in its spool.
// The last checkpoint has ten of them. The storage journal after it has the flush of ten more, and a
// merge of all twenty. The rest is only in the Raft log.
func populateMember(t *testing.T) *testMember {
	m, b := startAlone(t, func(c *engine.Config) { c.Manual, c.TailBytes, c.CheckpointSeconds = true, 400, 3600 })
	push(t, b, 0, 10)
	assert.NilError(t, b.Backup(t.Context(), backupFolder(t.TempDir()))) // for its checkpoint
	push(t, b, 10, 20)
	before := b.Telemetry.Stats().Storage
	assert.NilError(t, b.Maintain())
	after := b.Telemetry.Stats().Storage
	assert.Assert(t, after.Checkpoints == before.Checkpoints && after.SegmentFiles == 1 && after.TailBytes == 0, "%+v", after)
	push(t, b, 20, 30)
	switchMaintenance(t, b, true)
	bufferNumbers(t, b, 30, 31)
	m.stop()
	return m
}

// keepSample archives the directory of a stopped member, if -update is given and the sample is missing.
func keepSample(t *testing.T, path string, populate func(*testing.T) *testMember) {
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) || !golden.FlagUpdate() {
		return
	}
	var archive bytes.Buffer
	z := gzip.NewWriter(&archive)
	w := tar.NewWriter(z)
	assert.NilError(t, errors.Join(w.AddFS(os.DirFS(populate(t).config.Broker.Dir)), w.Close(), z.Close()))
	assert.NilError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	assert.NilError(t, os.WriteFile(path, archive.Bytes(), 0o644))
}

// copyOfSample unpacks format3Sample, and returns its directory and that of its replica.
func copyOfSample(t *testing.T) (dir, replica string) {
	t.Helper()
	return unpackSample(t, format3Sample)
}

func unpackSample(t *testing.T, path string) (dir, replica string) {
	t.Helper()
	data, err := os.ReadFile(path)
	assert.NilError(t, err)
	z, err := gzip.NewReader(bytes.NewReader(data))
	assert.NilError(t, err)
	dir = filepath.Join(t.TempDir(), "data")
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return dir, filepath.Join(dir, "replica", "00000000000000000001")
		}
		assert.Assert(t, err == nil && filepath.IsLocal(h.Name), err)
		if h.FileInfo().IsDir() {
			assert.NilError(t, os.MkdirAll(filepath.Join(dir, h.Name), 0o700))
		} else {
			assert.NilError(t, backupFolder(dir).Add(h.Name, h.Size, r))
		}
	}
}

// offlineHost is a host without a network. It leaves its jobs to runCore.
type offlineHost struct{ jobs chan func() }

func (offlineHost) send(string, *raftpb.Message)                          {}
func (offlineHost) sendReport(uint64, string, []byte)                     {}
func (offlineHost) sendSnapshot(string, *raftpb.Message, *broker.Replica) {}
func (offlineHost) forget(uint64)                                         {}
func (h offlineHost) start(_ jobKind, work func())                        { h.jobs <- work }

// openOffline opens a member's directory without listening on its address.
func openOffline(t *testing.T, dir string) (*core, offlineHost, error) {
	config := newTestMember(t).config
	config.AllowFewerVoters, config.Broker.Dir, config.Broker.Manual = true, dir, true
	config.Wall = func() int64 { return 0 } // time goes on from the last record, however old the sample is
	config.Broker.OnFail = func(err error) { t.Error(err) }
	h := offlineHost{make(chan func(), jobKinds)}
	c, err := openCore(config, h)
	return c, h, err
}

// runCore ticks a core and runs its jobs until the test ends, and then closes it.
func runCore(t *testing.T, c *core, h offlineHost) {
	var running sync.WaitGroup
	running.Go(func() {
		for t.Context().Err() == nil {
			select {
			case work := <-h.jobs:
				running.Go(work)
			case <-time.After(time.Millisecond):
				c.tick()
			}
		}
		c.stop()
		for len(h.jobs) > 0 {
			running.Go(<-h.jobs)
		}
	})
	t.Cleanup(func() {
		running.Wait()
		assert.NilError(t, c.close())
	})
}

// serveSample verifies and starts a copy of a sample.
func serveSample(t *testing.T, path string) (*core, *broker.Broker) {
	dir, _ := unpackSample(t, path)
	assert.Equal(t, damageIn(t, dir), "")
	c, h, err := openOffline(t, dir)
	assert.NilError(t, err)
	runCore(t, c, h)
	eventually(t, "the member serves", func() bool { return c.route.Load().Broker != nil })
	return c, c.route.Load().Broker
}

func TestTheSampleOfFormat3OpensWithAllThatIsInIt(t *testing.T) {
	keepSample(t, format3Sample, populateMember)
	c, b := serveSample(t, format3Sample)
	status := c.status()
	assert.Assert(t, !status.Cluster.IsZero() && len(status.Members) == 1 && status.Members[0].ID == status.Self, "%+v", status)
	assert.Equal(t, b.Telemetry.Stats().Storage.SegmentFiles, 1)
	assert.Equal(t, b.Telemetry.Stats().Totals, state.Totals{PushRequests: 3, PushMessages: 30})
	assertMessages(t, b, 30)
	assert.Equal(t, spoolStatus(t, b), admin.MaintenanceStatus{Maintenance: true, Buffered: 1, Healthy: true})
	switchMaintenance(t, b, false)
	assert.NilError(t, b.Producer.DrainSpool())
	push(t, b, 0, 30) // duplicates
	push(t, b, 31, 35)
	assertMessages(t, b, 35)
	assert.NilError(t, b.Backup(t.Context(), backupFolder(t.TempDir())))
}
