package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// startAlone founds a cluster of one voter, and returns its broker once it serves.
func startAlone(t *testing.T, change func(*engine.Config)) (*testMember, *broker.Broker) {
	m := newTestMember(t)
	m.config.AllowFewerVoters = true
	change(&m.config.Broker)
	m.found()
	_, b := testCluster{m}.leader()
	return m, b
}

func switchMaintenance(t *testing.T, b *broker.Broker, on bool) {
	t.Helper()
	_, err := b.Admin.SetMaintenance(t.Context(), on)
	assert.NilError(t, err)
}

func spoolStatus(t *testing.T, b *broker.Broker) admin.MaintenanceStatus {
	t.Helper()
	status, err := b.Admin.MaintenanceStatus(t.Context())
	assert.NilError(t, err)
	return status
}

func awaitDrained(t *testing.T, b *broker.Broker) {
	t.Helper()
	eventually(t, "the spool is drained", func() bool { return spoolStatus(t, b).Buffered == 0 })
}

func buffer(t *testing.T, b *broker.Broker, tenant queend.ID, producer *string, items ...produce.PushItem) []produce.PushResult {
	t.Helper()
	results, err := b.Producer.Push(t.Context(), nil, tenant, producer, items)
	assert.NilError(t, err)
	for _, r := range results {
		assert.Equal(t, r.Status, produce.PushBuffered, r.Error)
	}
	return results
}

// bufferNumbers is push during maintenance. Its messages have no transaction ids, so that one which
// is drained twice is stored twice.
func bufferNumbers(t *testing.T, b *broker.Broker, from, to int) {
	t.Helper()
	var items []produce.PushItem
	for i := from; i < to; i++ {
		items = append(items, produce.PushItem{Queue: "q", Payload: fmt.Append(nil, i)})
	}
	buffer(t, b, state.DefaultTenant, nil, items...)
}

// fetchAll returns the messages in the default partition of a queue.
func fetchAll(t *testing.T, b *broker.Broker, tenant queend.ID, queue string) (all []segment.Message) {
	t.Helper()
	for {
		entry := inspect.FetchEntry{Queue: queue, Offset: queend.Offset(len(all)), MaxBytes: 1 << 20}
		got, err := b.Query.Fetch(t.Context(),
			inspect.FetchRequest{Tenant: tenant, Entries: []inspect.FetchEntry{entry}})
		assert.NilError(t, err)
		if len(got[0].Records) == 0 {
			return all
		}
		all = append(all, got[0].Records...)
	}
}

// backupFolder is a sink that writes a backup into a directory.
type backupFolder string

func (backupFolder) Begin(store.Moment) error { return nil }

func (f backupFolder) Add(name string, _ int64, r io.Reader) error {
	path := filepath.Join(string(f), filepath.FromSlash(name))
	data, err := io.ReadAll(r)
	return errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600))
}

// onSetAside is a log handler that calls a function when the drain sets a record aside.
type onSetAside struct {
	slog.Handler
	call func()
}

func (h onSetAside) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "spool: a record was set aside" {
		h.call()
	}
	return h.Handler.Handle(ctx, r)
}

func TestBufferedPushesSurviveTheLeaderWithIDsTenantsProducersAndOrder(t *testing.T) {
	c := startCluster(t, nil)
	first, b := c.leader()
	push(t, b, 0, 1)
	switchMaintenance(t, b, true)
	other, producer := queend.ID{15: 9}, "me"
	mine := buffer(t, b, state.DefaultTenant, &producer,
		produce.PushItem{Queue: "q", TxnID: []byte("id-0"), Payload: []byte(`"a duplicate"`)},
		produce.PushItem{Queue: "q", TxnID: []byte("id-1"), Payload: []byte("1"), Headers: []byte(`{"h":"v"}`), TraceID: other})
	buffer(t, b, other, nil, produce.PushItem{Queue: "q", Payload: []byte(`"theirs"`)})

	first.stop()
	_, b = c.leader()
	bufferNumbers(t, b, 2, 3)
	assert.Equal(t, spoolStatus(t, b), admin.MaintenanceStatus{Maintenance: true, Buffered: 4, Healthy: true})
	switchMaintenance(t, b, false)
	awaitDrained(t, b)

	assertMessages(t, b, 3)
	got := fetchAll(t, b, state.DefaultTenant, "q")
	assert.Equal(t, got[1].ID, mine[1].ID)
	assert.Equal(t, got[1].TraceID, other)
	assert.Equal(t, fmt.Sprintf("%s %s %s", got[1].TxnID, got[1].Producer, got[1].Headers), `id-1 me {"h":"v"}`)
	assert.Assert(t, !got[2].HasProducer && bytes.Compare(got[1].ID[:], got[2].ID[:]) < 0)
	theirs := fetchAll(t, b, other, "q")
	assert.Equal(t, len(theirs), 1)
	assert.Equal(t, string(theirs[0].Payload), `"theirs"`)
	c.awaitEqualDigests()
}

func TestAFailoverDuringADrainRepeatsAndSkipsNothing(t *testing.T) {
	c := startCluster(t, func(c testCluster) {
		for _, m := range c {
			m.config.Broker.EntryMaxBytes, m.config.Broker.EncryptionKey = 1_000_000, bytes.Repeat([]byte{7}, 32)
		}
		config := &c[0].config.Broker
		config.Manual, config.Log = true, slog.New(onSetAside{config.Log.Handler(), c[0].stop})
	})
	first, b := c.leader()
	assert.Equal(t, first, c[0])
	switchMaintenance(t, b, true)
	bufferNumbers(t, b, 0, 700)
	tooLarge := produce.PushItem{Queue: "large", Payload: fmt.Appendf(nil, `"%0760000d"`, 0)}
	failed := buffer(t, b, state.DefaultTenant, nil, tooLarge)[0]
	// It fits now, but not once it has to be encrypted.
	_, err := b.Admin.Configure(t.Context(), admin.Configure{Tenant: state.DefaultTenant, Queue: "large", Settings: []state.Setting{{Name: "encryptionEnabled", Bool: true}}})
	assert.NilError(t, err)
	bufferNumbers(t, b, 700, 1200)
	switchMaintenance(t, b, false)

	// The leader stops between its first batch and the commit of its second.
	assert.ErrorIs(t, b.Producer.DrainSpool(), engine.ErrRetired)
	assert.Equal(t, b.Telemetry.Stats().Spool.Buffered, int64(201), "the memory of the old leader is ahead of the log")

	_, b = c.leader()
	awaitDrained(t, b)
	got := fetchAll(t, b, state.DefaultTenant, "q")
	assert.Equal(t, len(got), 1200)
	for i, m := range got {
		assert.Equal(t, string(m.Payload), fmt.Sprint(i))
	}
	record := produce.SpoolRecord{
		Tenant: state.DefaultTenant, Queue: "large", Partition: state.DefaultPartition,
		Message: segment.Message{ID: failed.ID, TxnID: failed.TxnID, Payload: tooLarge.Payload},
	}
	want := admin.MaintenanceStatus{Healthy: true, FailedFiles: 1, FailedBytes: int64(len(record.Encode()))}
	assert.Equal(t, spoolStatus(t, b), want)
	assert.NilError(t, b.Backup(t.Context(), backupFolder(t.TempDir()))) // which flushes

	first.start()
	c.awaitEqualDigests()
	for _, m := range c {
		assert.Equal(t, m.Local().Telemetry.Stats().Spool, want)
	}
}

func TestBufferedPushesTravelInASnapshot(t *testing.T) {
	t.Parallel()
	first, b := startAlone(t, func(c *engine.Config) { c.Manual = true })
	switchMaintenance(t, b, true)
	bufferNumbers(t, b, 0, 50)
	switchMaintenance(t, b, false) // this leader does not drain by itself

	c := testCluster{first, newTestMember(t), newTestMember(t)}
	c[1].joinThrough(first)
	c[2].joinThrough(first)
	c.awaitReady()
	c.awaitEqualDigests()
	for _, m := range c[1:] {
		assert.Assert(t, m.Status().Counters.SnapshotsReceived > 0)
		assert.NilError(t, m.Local().Producer.DrainSpool())
		assert.Equal(t, m.Local().Telemetry.Stats().Spool.Buffered, int64(50), "a follower does not drain")
	}
	first.stop()
	_, b = c.leader()
	awaitDrained(t, b)
	assertMessages(t, b, 50)
}

func TestTheSpoolQueueIsHiddenNeverExpiresAndFreesWhatIsDrained(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	_, b := startAlone(t, func(c *engine.Config) {
		c.Manual, c.Now = true, func() int64 { return time.Now().UnixMicro() + ahead.Load() }
	})
	aYearLater := func() {
		ahead.Add(365 * state.Day)
		for range 3 {
			assert.NilError(t, b.Maintain())
		}
	}
	switchMaintenance(t, b, true)
	bufferNumbers(t, b, 0, 20)
	aYearLater()

	stats := b.Telemetry.Stats()
	assert.Equal(t, stats.Spool.Buffered, int64(20))
	assert.Equal(t, stats.Totals, state.Totals{})
	assert.Equal(t, stats.Queues+stats.Partitions+len(b.Telemetry.QueueStats())+len(b.Inspect.Gauges()), 0)
	queues, err := b.Query.ListQueues(t.Context(), inspect.QueueQuery{Tenant: state.DefaultTenant})
	assert.NilError(t, err)
	assert.Equal(t, len(queues), 0)
	fetched, err := b.Query.Fetch(t.Context(),
		inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{
			{Queue: state.SpoolQueue, Partition: state.SpoolPendingPartition, MaxBytes: 1 << 20},
		}})
	assert.Assert(t, err != nil || fetched[0].HighWatermark == 0 && len(fetched[0].Records) == 0, "%+v", fetched)

	switchMaintenance(t, b, false)
	assert.NilError(t, b.Producer.DrainSpool())
	assertMessages(t, b, 20)
	assert.Equal(t, b.Telemetry.Stats().Totals.PushMessages, uint64(20))
	_, err = b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	assert.NilError(t, err)
	aYearLater()
	aYearLater()
	storage := b.Telemetry.Stats().Storage
	assert.Equal(t, storage.SegmentBytes+storage.TailBytes, int64(0))

	switchMaintenance(t, b, true)
	before := b.Telemetry.Stats().LogLast
	bufferNumbers(t, b, 0, 2)
	assert.Equal(t, b.Telemetry.Stats().LogLast, before+1, "the idle partitions need not be created again")
	assert.Equal(t, spoolStatus(t, b).Buffered, int64(2))
}

func TestTheSpoolQueueIsEncryptedAndItsKeyIsChecked(t *testing.T) {
	t.Parallel()
	key := bytes.Repeat([]byte{7}, 32)
	m, b := startAlone(t, func(c *engine.Config) { c.EncryptionKey, c.EncryptionRequired = key, true })
	_, err := b.Admin.Configure(t.Context(), admin.Configure{Tenant: state.DefaultTenant, Queue: "q", Settings: []state.Setting{{Name: "encryptionEnabled", Bool: true}}})
	assert.NilError(t, err)
	secret := produce.PushItem{Queue: "q", Payload: []byte(`"secret-text"`)}
	switchMaintenance(t, b, true)
	buffer(t, b, state.DefaultTenant, nil, secret)
	switchMaintenance(t, b, false)
	awaitDrained(t, b)
	got := fetchAll(t, b, state.DefaultTenant, "q")
	assert.Assert(t, len(got) == 1 && got[0].Encrypted && bytes.Equal(got[0].Payload, secret.Payload), "%+v", got)

	// Only the spool is left to tell that the key is wrong.
	switchMaintenance(t, b, true)
	buffer(t, b, state.DefaultTenant, nil, secret, secret)
	_, err = b.Admin.DeleteQueue(t.Context(), state.DefaultTenant, "q")
	assert.NilError(t, err)
	assert.NilError(t, b.Backup(t.Context(), backupFolder(t.TempDir()))) // for its checkpoint
	m.stop()
	for name, data := range readTree(t, m.config.Broker.Dir) {
		assert.Assert(t, !bytes.Contains(data, secret.Payload), name)
	}
	m.config.Broker.EncryptionKey = bytes.Repeat([]byte{8}, 32)
	_, err = Start(m.config)
	assert.ErrorContains(t, err, "a spooled push")
}

// readTree returns the contents of the files in a directory, by their relative paths.
func readTree(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	assert.NilError(t, filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[path[len(dir)+1:]], err = os.ReadFile(path)
		}
		return err
	}))
	return files
}
