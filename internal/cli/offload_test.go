package cli

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend/api"
	"queend/internal/broker"
	"queend/internal/cli/exit"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// offloadedDir is the directory of a stopped broker with two objects, each of which has one message of q.
type offloadedDir struct {
	*testing.T
	config      engine.Config
	bucket, out string
	objects     []string // their paths, the older first
}

func newOffloadedDir(t *testing.T) *offloadedDir {
	t.Parallel()
	var now atomic.Int64
	now.Store(time.Now().AddDate(0, 0, -10).UnixMicro())
	d := &offloadedDir{T: t, config: engine.Config{Dir: t.TempDir(), Manual: true, Now: now.Load}, bucket: t.TempDir(), out: t.TempDir()}
	d.config.Objects.URL, d.config.Objects.Store = "file://"+d.bucket, objstore.NewDir(d.bucket)
	d.config.DiskHighPct, d.config.DiskLowPct = 99, 98
	for _, payload := range []string{`"first"`, `"second"`, ""} { // each close flushes what the next round offloads
		b, err := broker.Open(d.config)
		assert.NilError(t, err)
		now.Add(2 * 24 * state.Hour)
		assert.NilError(t, b.Maintain())
		if payload != "" {
			_, err = b.Admin.Configure(t.Context(), admin.Configure{
				Tenant: state.DefaultTenant, Queue: "q", Settings: []state.Setting{{Name: "offloadAfterSeconds", Int: 60}},
			})
			assert.NilError(t, err)
			_, err = b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Partition: "p", Payload: []byte(payload)}})
			assert.NilError(t, err)
		}
		assert.NilError(t, b.Close(t.Context()))
	}
	d.objects = d.glob(d.bucket, "*", "cold", "*")
	assert.Equal(t, len(d.objects), 2)
	return d
}

func (d *offloadedDir) glob(parts ...string) []string {
	paths, err := filepath.Glob(filepath.Join(parts...))
	assert.NilError(d, err)
	return paths
}

func (d *offloadedDir) path(name string) string { return filepath.Join(d.out, name) }

// says runs a command with a QUEEN_OBJECT_URL, checks its exit code and that it prints a text, and returns all it prints.
func (d *offloadedDir) says(url string, code int, want string, args ...string) string {
	d.Helper()
	got, stdout, stderr := start(d.T, []string{"QUEEN_OBJECT_URL=" + url}, args...)
	assert.Equal(d, got, code, stdout+stderr)
	assert.Assert(d, is.Contains(stdout+stderr, want))
	return stdout + stderr
}

// serve starts a broker on a directory, with the bucket or without.
func (d *offloadedDir) serve(dir string, withBucket bool) *testBroker {
	cfg := engine.Config{Dir: dir, Now: newClock()}
	if withBucket {
		cfg.Objects = d.config.Objects
	}
	return newTestBrokerWith(d.T, cfg, api.Config{})
}

func (d *offloadedDir) serves(dir string, withBucket bool) {
	d.Helper()
	s := d.serve(dir, withBucket)
	s.contains(s.stdoutOf(exit.OK, "export"), `"first"`, `"second"`)
}

func TestTheBackupOfADirectoryIncludesOffloadedMessagesOrSaysWhyNot(t *testing.T) {
	d := newOffloadedDir(t)
	dir, url := d.config.Dir, d.config.Objects.URL
	d.says("", exit.Failure, "QUEEN_OBJECT_URL is not set; mend that first, because a backup with -local-only", "backup", dir, d.path("none"))
	d.says("file://"+t.TempDir(), exit.Failure, "is not their bucket", "backup", dir, d.path("none"))
	d.says("not a URL", exit.OK, "leaves out 2 objects", "backup", "-local-only", dir, d.path("local"))
	d.says("", exit.OK, "leaves out 2 objects", "restore", d.path("local"), d.path("from-local"))
	d.says("", exit.OK, `"objectsLeftOut":2`, "restore", "-check", "-json", d.path("local"))
	assert.Assert(t, !strings.Contains(d.says(url, exit.OK, "files", "backup", dir, d.path("whole")), "leaves out"))

	assert.NilError(t, os.Remove(d.objects[1]))
	d.says(url, exit.Damaged, `partition "p", offsets 1 to 1 cannot be read`, "backup", dir, d.path("none"))
	assert.Equal(t, len(d.glob(d.path("none*"))), 0)
	d.says("", exit.OK, "files", "restore", d.path("whole"), d.path("restored"))
	d.serves(d.path("restored"), false)
}

func TestTheBackupOfARunningBrokerNamesALostObjectAndResumes(t *testing.T) {
	d := newOffloadedDir(t)
	s := d.serve(d.config.Dir, true)
	sound, err := os.ReadFile(d.objects[1])
	assert.NilError(t, err)
	flipBit(t, d.objects[1], 30)
	said := s.backupWhenFree(exit.Failure, s.url, d.path("whole"))
	s.contains(said, "could not complete it", filepath.Base(d.objects[1]), "-local-only")
	assert.Assert(t, !strings.Contains(said, "broke off"), said)
	d.says("", exit.Failure, "-local-only", "backup", s.url, d.path("none"))
	d.says("", exit.OK, "leaves out 2 objects", "backup", "-local-only", s.url, d.path("local"))

	assert.NilError(t, os.WriteFile(d.objects[1], sound, 0o600))
	kept, err := os.ReadFile(d.path("whole.part"))
	assert.Assert(t, err == nil && strings.Contains(string(kept), "cold/"), err)
	s.contains(s.backupWhenFree(exit.OK, s.url, d.path("whole")), "fetched before")
	d.says("", exit.OK, "files", "restore", d.path("whole"), d.path("restored"))
	d.serves(d.path("restored"), false)
}

func TestVerifyReadsTheBucketOnlyWithCold(t *testing.T) {
	d := newOffloadedDir(t)
	dir, url := d.config.Dir, d.config.Objects.URL
	d.says(url, exit.OK, "read: 2 objects with offloaded messages in the bucket, 0 lost\nno damage", "verify", "-cold", dir)
	d.says("", exit.Usage, "QUEEN_OBJECT_URL is not set", "verify", "-cold", dir)
	d.says(url+"/unmounted", exit.Failure, "cannot be read", "verify", "-cold", dir)
	flipBit(t, d.objects[0], 30)
	d.says(url, exit.OK, "not read: 2 objects", "verify", dir)
	_, stdout, _ := start(t, nil, "verify", "-json", dir)
	assert.Equal(t, stdout, "")
	d.says(url, exit.Damaged, `queue "q", partition "p", offsets 0 to 0 cannot be read`, "verify", "-cold", dir)
	d.says(url, exit.OK, "nothing to do", "repair", dir)
}

func TestARestoreFromABucketCopiesOffloadedMessagesOrTakesThemOver(t *testing.T) {
	d := newOffloadedDir(t)
	url := d.config.Objects.URL
	d.says("", exit.Usage, "-take-over needs the s3://", "restore", "-take-over", "orders.backup", d.path("none"))
	d.says("", exit.Failure, "a bucket in a directory needs a file:// URL", "restore", d.bucket, d.path("none"))
	d.says("", exit.Usage, "no -take-over", "restore", "-take-over", "-list", url)
	d.says("", exit.OK, `"count":2,"missing":0,"takenOver":false`, "restore", "-json", url, d.path("copy"))
	d.says("", exit.OK, "single node in "+d.path("copy")+",", "restore", "-list", url)
	d.says("", exit.OK, "unused   its broker has shipped no record yet; keep this folder", "restore", "-list", url)

	assert.NilError(t, os.Remove(d.objects[1]))
	d.says("", exit.Damaged, "once its broker is gone for good, a restore with -take-over", "restore", url, d.path("none"))
	assert.Equal(t, len(d.glob(d.path("none*"))), 0)
	assert.Equal(t, len(d.glob(d.bucket, "*", "cold", "*")), 3)
	d.says("", exit.Damaged, "has lost 1 of them", "restore", "-take-over", url, d.path("heir"))
	assert.Equal(t, len(d.glob(d.bucket, "*", "users", "*")), 1)
	d.says("", exit.OK, "adopted  another broker uses", "restore", "-list", url)
	d.says(url, exit.Damaged, "offsets 1 to 1", "verify", "-cold", d.path("heir"))
	d.serves(d.path("copy"), true)
}

func TestALostObjectIsNoFailureOfTheUploads(t *testing.T) {
	d := newOffloadedDir(t)
	assert.NilError(t, os.Remove(d.objects[1]))
	s := newTestBrokerWith(t, d.config, api.Config{})
	assert.NilError(t, s.broker.Maintain())
	out, notes := s.run(exit.Failure, "", "bucket", "status")
	s.contains(out, "working")
	s.contains(notes, "1 object with offloaded messages")
}

func TestTheBackupOfADirectoryBlamesTheBucketForALostObject(t *testing.T) {
	d := newOffloadedDir(t)
	blames := func(object string) {
		t.Helper()
		key := filepath.ToSlash(object[len(d.bucket)+1:])
		said := d.says(d.config.Objects.URL, exit.Damaged, "the bucket has lost the object "+key, "backup", d.config.Dir, d.path("none"))
		assert.Assert(t, strings.Contains(said, "-local-only") && !strings.Contains(said, "data directory is damaged"), said)
	}
	flipBit(t, d.objects[1], 30)
	blames(d.objects[1])
	assert.NilError(t, os.Remove(d.objects[0]))
	blames(d.objects[0])
}

func TestKeyCheckCallsNoKeyUnneededUnlessItHasReadTheBucket(t *testing.T) {
	d := newOffloadedDir(t)
	keys := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("1", 64) + "," + strings.Repeat("2", 64)
	f := func(url string, wantCode int, want string) {
		t.Helper()
		code, stdout, stderr := start(t, []string{keys, "QUEEN_OBJECT_URL=" + url}, "key", "check", d.config.Dir)
		assert.Equal(t, code, wantCode, stdout+stderr)
		assert.Assert(t, is.Contains(stdout, want))
	}
	f(d.config.Objects.URL, exit.OK, "key 2: not needed")
	f("", exit.Failure, "key 2: may be needed")
	flipBit(t, d.objects[0], 30)
	f(d.config.Objects.URL, exit.Failure, "key 2: may be needed")
}

func TestKeyCheckRefusesAKeyThatIsListedTwice(t *testing.T) {
	keys := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("1", 64) + strings.Repeat(","+strings.Repeat("2", 64), 2)
	code, _, stderr := start(t, []string{keys}, "key", "check", t.TempDir())
	assert.Equal(t, code, exit.Usage)
	assert.Assert(t, is.Contains(stderr, "key 3 is the same as key 2"))
}
