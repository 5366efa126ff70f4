package cluster

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/broker"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/faultystore"
)

// restoredBackup is a sink that writes the directory to which a backup is restored.
type restoredBackup string

func (restoredBackup) Begin(store.Moment) error { return nil }

func (dir restoredBackup) Add(name string, _ int64, r io.Reader) error {
	path := filepath.Join(string(dir), filepath.FromSlash(name))
	data, err := io.ReadAll(r)
	if err == nil {
		err = datadir.MakeDir(filepath.Dir(path))
	}
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// restoreOffloaded makes a directory from the backup of a single node whose ten messages of push are offloaded.
func restoreOffloaded(t *testing.T, dir string) {
	var now atomic.Int64
	now.Store(time.Now().AddDate(0, 0, -3).UnixMicro())
	config := engine.Config{Dir: t.TempDir(), Manual: true, Now: now.Load}
	config.Objects.Store = faultystore.New()
	b, err := broker.Open(config)
	assert.NilError(t, err)
	_, err = b.Admin.Configure(t.Context(), admin.Configure{
		Tenant: state.DefaultTenant, Queue: "q", Settings: []state.Setting{{Name: "offloadAfterSeconds", Int: 60}},
	})
	assert.NilError(t, err)
	push(t, b, 0, 10)
	assert.NilError(t, b.Close(t.Context()))
	b, err = broker.Open(config)
	assert.NilError(t, err)
	now.Add(2 * state.Day)
	assert.NilError(t, b.Maintain())
	assert.NilError(t, b.Backup(t.Context(), restoredBackup(dir)))
	assert.NilError(t, b.Close(t.Context()))
}

func TestOS30_TheObjectFilesOfABackupPassThroughInitSnapshotsAndRecovery(t *testing.T) {
	c := startCluster(t, func(c testCluster) { restoreOffloaded(t, c[0].config.Broker.Dir) })
	c.awaitEqualDigests()
	for _, m := range c {
		m.stop()
		assert.Equal(t, len(matching(t, m.config.Broker.Dir, "replica/*/cold/*")), 1)
		assert.Equal(t, damageIn(t, m.config.Broker.Dir), "")
	}
	_, err := os.Stat(filepath.Join(c[0].config.Broker.Dir, "cold"))
	assert.ErrorIs(t, err, os.ErrNotExist)

	survivor, bucket := c[2], faultystore.New()
	_, err = Recover(survivor.config.Broker, func(Survivor) error { return nil })
	assert.NilError(t, err)
	survivor.config.Broker.Objects.Store, survivor.config.AllowFewerVoters = bucket, true
	survivor.start()
	_, b := c.leader()
	eventually(t, "the file is uploaded and deleted", func() bool {
		files, err := filepath.Glob(filepath.Join(survivor.config.Broker.Dir, "replica/*/cold/*"))
		return err == nil && len(files) == 0
	})
	assertMessages(t, b, 10)
	backup := t.TempDir()
	assert.NilError(t, b.Backup(t.Context(), restoredBackup(backup)))
	node, err := broker.Open(engine.Config{Dir: backup, Manual: true, Now: survivor.config.Wall})
	assert.NilError(t, err)
	assertMessages(t, node, 10)
	assert.NilError(t, node.Close(context.Background()))
}
