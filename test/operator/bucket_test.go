package operator

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/client"
	"queend/internal/cli/exit"
	"queend/test/harness"
)

// backedUpNode returns a running single node with one message, and the directory that is its bucket.
func backedUpNode(t *testing.T) (c *cluster, b *harness.Broker, bucket string) {
	t.Parallel()
	bucket = filepath.Join(t.TempDir(), "bucket")
	assert.NilError(t, os.Mkdir(bucket, 0o700))
	b = harness.ForTest(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_BACKUP_STOP_S=2")
	c = &cluster{t: t}
	c.must(b.Start())
	c.push(b)
	return c, b, bucket
}

// takeAway makes a bucket fail, and returns the function that brings it back.
func (c *cluster) takeAway(bucket string) func() {
	c.must(os.Rename(bucket, bucket+".away"))
	return func() { c.must(os.Rename(bucket+".away", bucket)) }
}

func (c *cluster) awaitRefusal(b *harness.Broker, want string) {
	c.t.Helper()
	c.awaitExit(b, want)
	assert.Equal(c.t, b.State().ExitCode(), exit.Usage)
}

func TestOS36_AnEmptyDirectoryDoesNotServeBesideItsBackup(t *testing.T) {
	c, b, bucket := backedUpNode(t)
	b.Stop()
	c.must(os.RemoveAll(b.Data))
	bringBack := c.takeAway(bucket)
	c.must(b.Spawn())
	c.await("the start waits", func() bool { return strings.Contains(b.Log(), "waits until the bucket") })
	c.run(b, exit.Failure, "waiting for the bucket", "health")
	bringBack()
	c.awaitRefusal(b, "QUEEN_OBJECT_RESTORE=if-empty")
	c.run(b, exit.Usage, "has a backup", "cluster", "init", "-advertise", "127.0.0.1:1")

	c.run(b, exit.OK, "restored to", "restore", "file://"+bucket, b.Data, "-take-over")
	c.must(b.Start())
	c.checkMessages(b)
}

func TestOS36_AnEmptyClusterDoesNotServeBesideABackup(t *testing.T) {
	c, b, _ := backedUpNode(t)
	b.Stop()
	founder := harness.ClusterForTest(t).Members[0] // it is prepared without the bucket
	founder.Env = b.Env
	c.must(founder.Spawn())
	c.awaitRefusal(founder, "has a backup")
}

func TestOS8_TheExitCodeOfAStopSaysWhetherTheBackupIsComplete(t *testing.T) {
	c, b, bucket := backedUpNode(t)
	bringBack := c.takeAway(bucket)
	c.push(b)
	b.Stop()
	assert.Equal(t, b.State().ExitCode(), exit.NotBackedUp)
	bringBack()
	c.must(b.Start())
	b.Stop()
	assert.Equal(t, b.State().ExitCode(), exit.OK)
}

func TestOS8_NoMemberStopsWellWhileTheBucketLacksWrites(t *testing.T) {
	t.Parallel()
	bucket := filepath.Join(t.TempDir(), "bucket")
	assert.NilError(t, os.Mkdir(bucket, 0o700))
	c := &cluster{Cluster: harness.ClusterForTest(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_BACKUP_STOP_S=2"), t: t}
	c.must(c.Start())
	c.await("the backup reaches a moment", func() bool {
		code, _, err := c.Members[0].Command("bucket", "status")
		return code == exit.OK && err == nil
	})
	c.takeAway(bucket)
	c.push(c.Members[0])
	c.Stop()
	for _, b := range c.Members {
		assert.Equal(t, b.State().ExitCode(), exit.NotBackedUp)
	}
}

func TestOS8_NoMemberStopsWellIfTheBucketHasNeverWorked(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.push(c.Members[0])
	c.must(c.AwaitEqualDigests())
	c.Stop()
	missing := "QUEEN_OBJECT_URL=file://" + filepath.Join(t.TempDir(), "missing")
	for _, b := range c.Members {
		b.Env = append(slices.Clone(b.Env), missing, "QUEEN_BACKUP_STOP_S=2")
	}
	c.must(c.Start())
	c.push(c.Members[0])
	c.find(c.Follower).Stop()
	c.Stop()
	for _, b := range c.Members {
		assert.Equal(t, b.State().ExitCode(), exit.NotBackedUp)
	}
}

func TestOS32_AStartWithoutItsBucketSettingStops(t *testing.T) {
	c, b, _ := backedUpNode(t)
	b.Stop()
	b.Env = nil
	c.must(b.Spawn())
	c.awaitRefusal(b, "QUEEN_OBJECT_URL=off")
	b.Env = []string{"QUEEN_OBJECT_URL=off"}
	c.must(b.Start())
	c.checkMessages(b)
}

func TestK3_AForcedRecoveryRepeatsNoVersion(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	survivor, leader := c.find(c.Follower), c.find(c.Leader)
	put := func(b *harness.Broker) int64 {
		op := client.KVOp{Op: client.KVPut, Namespace: "n", Key: "k", Value: json.RawMessage("1"), Forever: true}
		results, err := c.client(b).KV(t.Context(), op)
		c.must(err)
		return results[0].Version
	}
	c.must(c.AwaitEqualDigests())
	survivor.Stop()
	lost := put(leader)
	c.Kill()
	c.run(survivor, exit.OK, "the only voter", "cluster", "recover", "-yes")
	survivor.Env = append(survivor.Env, "QUEEN_RAFT_ALLOW_FEWER_VOTERS=true")
	c.must(survivor.Start())
	assert.Assert(t, put(survivor) > lost)
}
