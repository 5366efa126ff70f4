package cli

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/poll"

	"queend/api"
	"queend/internal/backup"
	"queend/internal/cli/exit"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
)

// shippingBroker returns a broker with a bucket in a directory, once that has a base.
func shippingBroker(t *testing.T, bucket string) *testBroker {
	t.Helper()
	cfg := engine.Config{Now: newClock()}
	cfg.Objects.URL, cfg.Objects.Store, cfg.Objects.BackupSeconds = "file://"+bucket, objstore.NewDir(bucket), 1
	s := newTestBrokerWith(t, cfg, api.Config{})
	s.awaitBucket(func(b backup.Status) bool { return b.Reaches != 0 })
	return s
}

func (s *testBroker) awaitBucket(done func(backup.Status) bool) {
	s.Helper()
	poll.WaitOn(s, func(poll.LogT) poll.Result {
		if status := s.broker.Shipper.Status(); !done(status) {
			return poll.Continue("the backup stays at %+v", status)
		}
		return poll.Success()
	}, poll.WithTimeout(30*time.Second), poll.WithDelay(10*time.Millisecond))
}

// pushAndShip pushes a message, and waits until it is in a log object.
func (s *testBroker) pushAndShip() {
	s.Helper()
	s.stdoutOf(exit.OK, "push", "q", "1")
	s.awaitBucket(func(b backup.Status) bool { return b.Lag == 0 })
}

func TestRestoreFromABucketReachesAMomentOrNamesTheLastOne(t *testing.T) {
	t.Parallel()
	bucket, out := t.TempDir(), t.TempDir()
	url, s := "file://"+bucket, shippingBroker(t, bucket)
	restore := func(name string, flags ...string) map[string]any {
		return s.lines(s.stdoutOf(exit.OK, append([]string{"restore", "-json", url, filepath.Join(out, name)}, flags...)...))[0]
	}
	s.pushAndShip()
	first := restore("first")
	moment := first["time"].(string)
	s.pushAndShip()
	last, again := restore("last"), restore("again", "-to", moment)
	if last["atEnd"] != true || last["digest"] == first["digest"] || again["atEnd"] != false || again["digest"] != first["digest"] {
		t.Errorf("first %v, last %v, again %v", first, last, again)
	}
	s.contains(s.stdoutOf(exit.OK, "verify", filepath.Join(out, "last")), "no damage")
	s.contains(s.stdoutOf(exit.OK, "restore", url, "-list"), last["timeline"].(string), "single node in /", "to "+last["time"].(string))
	s.contains(s.stdoutOf(exit.OK, "restore", url, "-list", "-json"), `"owner":{"id":"`, `"to":"`+last["time"].(string)+`","gapAfter":false`)
	failed := filepath.Join(out, "failed")
	s.contains(s.stderrOf(exit.Failure, "restore", url, failed, "-to", "10 minutes ago"), "does not reach back")
	s.contains(s.stderrOf(exit.Failure, "restore", url, out), "is not empty")

	replaceLast := func(folder, content string) {
		names, err := filepath.Glob(filepath.Join(bucket, "*", folder, "*"))
		if err != nil || len(names) == 0 {
			t.Fatal(names, err)
		}
		fileWith(t, names[len(names)-1], content)
	}
	replaceLast("log", "damaged")
	s.contains(s.stderrOf(exit.Damaged, "restore", url, failed), "can be restored is "+moment)
	replaceLast("base", "damaged")
	s.contains(s.stdoutOf(exit.OK, "restore", url, "-list"), "damaged", "checksum")
	s.stderrOf(exit.Damaged, "restore", url, failed)
	const later = `{"version":2}`
	replaceLast("base", fmt.Sprintf("%s\n%08x\n", later, crc32.Checksum([]byte(later), crc32.MakeTable(crc32.Castagnoli))))
	s.contains(s.stderrOf(exit.Failure, "restore", url, failed), "newer version")
	if left, err := filepath.Glob(failed + "*"); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

func TestMistakesWithABucketAreNamed(t *testing.T) {
	t.Parallel()
	s, dir := newTestBroker(t), filepath.Join(t.TempDir(), "new")
	url := "file://" + t.TempDir()
	f := func(code int, want string, args ...string) { t.Helper(); s.contains(s.stderrOf(code, args...), want) }
	f(exit.Usage, "-check reads a backup file", "restore", "-check", url)
	f(exit.Usage, "a directory is needed", "restore", url)
	f(exit.Usage, "-list takes no directory", "restore", "-list", url, dir)
	f(exit.Usage, "need the s3:// or file:// URL", "restore", "-to", "1h", "orders.backup", dir)
	f(exit.Usage, "three slashes", "restore", "file://bucket", dir)
	f(exit.Usage, "id of a timeline", "restore", url, dir, "-timeline", "")
	for text, want := range map[string]string{
		"2999-01-01T00:00:00Z": "future", "0001-01-01T00:00:00Z": "before any backup", "2026-01-31": "a whole day",
		"2026-01-31T09:30:00": "has no zone", "": "with its zone",
	} {
		f(exit.Usage, want, "restore", url, dir, "-to", text)
	}
	f(exit.Failure, "must exist", "restore", url+"/missing", dir)
	f(exit.Usage, "s3://", "restore", "gs://bucket/prefix", dir)
	f(exit.Failure, "no backup", "restore", url, dir)
	f(exit.Empty, "no backup", "restore", url, "-list")
	f(exit.Usage, "QUEEN_OBJECT_URL is not set", "bucket", "check")
	f(exit.Empty, "QUEEN_OBJECT_URL", "bucket", "status")
	f(exit.Failure, "QUEEN_OBJECT_URL", "bucket", "new-timeline", "-yes")
	f(exit.OK, "no hold", "maintenance", "-release")
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the directory was created: %v", err)
	}
}

func TestTheCommandsShowWhatIsOffloaded(t *testing.T) {
	t.Parallel()
	answering := func(body string) *testBroker {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/api/v1/consumer-groups" {
				http.Error(w, "[]", http.StatusOK)
				return
			}
			http.Error(w, body, http.StatusOK)
		}))
		t.Cleanup(server.Close)
		return &testBroker{T: t, url: server.URL}
	}
	const reaching = `{"enabled":true,"reaches":"2026-01-31T09:30:00.000000Z",`
	s := answering(reaching + `"offload":{"coldBytes":2048,"objects":3,` +
		`"adopted":["old"],"marks":["new/users/1-copy"],"keptBytes":1024}}`)
	out, notes := s.run(exit.OK, "", "bucket", "status")
	s.contains(out, "offloaded", "2.0 KiB")
	s.contains(notes, "old/ holds or protects offloaded messages", "delete only the mark new/users/1-copy", "1.0 KiB")

	s = answering(reaching + `"offload":{"lostObjects":1,"lost":["the object k is lost"]}}`)
	s.contains(s.stderrOf(exit.Failure, "bucket", "status"), "the object k is lost")
	s = answering(reaching + `"offload":{"error":"denied"}}`)
	s.contains(s.stderrOf(exit.Failure, "bucket", "status"), "offloading: denied")
	s = answering(`{"enabled":true}`)
	s.contains(s.stdoutOf(exit.Failure, "bucket", "status"), "waiting for a base")
	s = answering(`{"enabled":false,"offload":{"files":2}}`)
	s.contains(s.stderrOf(exit.Empty, "bucket", "status"), "still in the data directory")
	s = answering(`{"name":"q","options":{},"queues":[],"retainedBytes":4096,"offloadedBytes":3072}`)
	s.contains(s.stdoutOf(exit.OK, "queue", "show", "q"), "offloaded", "3.0 KiB")
}

func TestBucketStatusWaitsForNoBaseThatTheBucketHas(t *testing.T) {
	d := newOffloadedDir(t)
	s := newTestBrokerWith(t, d.config, api.Config{}) // its jobs run only in Maintain
	s.contains(s.stdoutOf(exit.Failure, "bucket", "status"), "checking the bucket")
	assert.NilError(t, s.broker.Maintain())
	out := s.stdoutOf(exit.OK, "bucket", "status")
	assert.Assert(t, strings.Contains(out, "newest base") && !strings.Contains(out, "checking"), out)
}
