package conformance

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

const bucketPath = "/api/v1/system/bucket"

// bucketAt returns the settings for a bucket in a directory.
func bucketAt(dir string) []string {
	return []string{"QUEEN_OBJECT_URL=file://" + dir, "QUEEN_BACKUP_INTERVAL_S=1", "QUEEN_BACKUP_STOP_S=2"}
}

// ownWithFailingBucket is own for settings whose bucket fails. A new broker would wait for that, so it gets them later.
func ownWithFailingBucket(t *testing.T, vars ...string) (*broker, *env) {
	b, e := own(t, "QUEEN_OBJECT_URL=off")
	e.push("earlier", "p", "a")
	b.Stop()
	return b, b.Restart(t, vars...)
}

// nodeOn returns a single node on a data directory. It is not started yet.
func nodeOn(t *testing.T, data string, env ...string) *broker {
	b := newBroker(t, env...)
	b.Data = data
	return b
}

// command runs a command of queend, and checks its exit code and parts of its output.
func (b *broker) command(t *testing.T, code int, args []string, parts ...string) string {
	t.Helper()
	got, out, err := b.Command(args...)
	if err != nil || got != code || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(out, part) }) {
		t.Fatalf("queend %q: exit code %d, %v; want %d and %q in:\n%s", args, got, err, code, parts, out)
	}
	return out
}

// shipped waits until everything that has been acknowledged can be restored.
func (e *env) shipped() (status node) {
	e.Helper()
	now := time.Now().Add(clockSlack)
	e.eventually("the backup reaches the present", func() bool {
		status = e.get(bucketPath).obj(http.StatusOK)
		return status.has("reaches") && status.when("reaches").After(now)
	})
	return status
}

func (e *env) hasMetric(line string) {
	e.Helper()
	if page := e.get("/metrics/prometheus").want(http.StatusOK).body; !strings.Contains(string(page), "\n"+line) {
		e.Errorf("the metrics lack %s", line)
	}
}

func TestOS15_ABrokerThatIsRestoredAfterACrashIsHeldUntilItIsReleased(t *testing.T) {
	bucket, data := t.TempDir(), filepath.Join(t.TempDir(), "restored")
	b, e := own(t, bucketAt(bucket)...)
	covers(t, "OS14")
	e.shipped()
	e.push("q", "p", "a", "b")
	b.command(t, 0, []string{"push", "-delay", "3s", "later", "1"})
	timeline := e.shipped().is("enabled", true, "forked", false).lacks("error", "gapAt").str("timeline")
	b.command(t, 0, []string{"bucket", "status"}, timeline, "working", "newest base")
	b.Kill()

	b.command(t, 0, []string{"restore", "file://" + bucket, data}, timeline, "nothing later", "queend maintenance -release")
	restored := nodeOn(t, data)
	e = restored.Restart(t)
	e.pop("q", "batch=10").want("a", "b")
	e.get("/health").obj(http.StatusOK).is("status", "degraded", "held", true)
	e.hasMetric("queend_restore_held 1\n")
	restored.command(t, 0, []string{"health"}, "degraded", "queend maintenance -release")
	restored.command(t, 0, []string{"maintenance"}, "hold after a restore", "queend maintenance -release")
	e.eventually("why names the hold", func() bool {
		_, out, err := restored.Command("why", "later")
		return err == nil && strings.Contains(out, "queend maintenance -release")
	})

	restored.command(t, 0, []string{"maintenance", "-release"})
	e.popSoon("later")
	e.eventually("the member has applied the release", func() bool {
		return !strings.Contains(string(e.get("/health").body), `"held"`)
	})
	e.get("/health").obj(http.StatusOK).is("status", "healthy").lacks("held")
	e.post("/api/v1/system/maintenance/release", "").obj(http.StatusOK).is("released", false)
	if entries := e.get("/api/v1/audit?action=maintenance.release").obj(http.StatusOK).list("entries"); len(entries) != 1 {
		t.Errorf("%d audit entries for one release", len(entries))
	}
}

func TestOS8_AStopShipsTheLastWritesOnceTheBucketIsBack(t *testing.T) {
	bucket, data := filepath.Join(t.TempDir(), "bucket"), filepath.Join(t.TempDir(), "restored")
	assert.NilError(t, os.Mkdir(bucket, 0o700))
	b, e := own(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_BACKUP_INTERVAL_S=1000")
	e.eventually("there is a base", func() bool { return e.get(bucketPath).obj(http.StatusOK).has("reaches") })
	assert.NilError(t, os.Rename(bucket, bucket+".away"))
	e.push("q", "p", "a")
	assert.NilError(t, b.Signal(syscall.SIGTERM))
	e.eventually("the stop waits", func() bool { return strings.Contains(b.Log(), "the stop waits for the bucket") })
	assert.NilError(t, os.Rename(bucket+".away", bucket))
	for _, member := range b.members() {
		assert.Assert(t, member.Wait(time.Minute))
	}
	b.command(t, 0, []string{"restore", "file://" + bucket, data})
	nodeOn(t, data).Restart(t).pop("q", "batch=10").want("a")
}

func TestOS8_MembersThatStopOneByOneLeaveNothingUnshipped(t *testing.T) {
	bucket, data := t.TempDir(), filepath.Join(t.TempDir(), "restored")
	b, e := own(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_BACKUP_INTERVAL_S=1000")
	e.eventually("there is a base", func() bool { return e.get(bucketPath).obj(http.StatusOK).has("reaches") })
	e.push("q", "p", "a")
	for i, member := range slices.Backward(b.members()) {
		member.Stop()
		if i == 1 {
			time.Sleep(3 * time.Second) // the last one then has no majority to lead
		}
	}
	assert.Assert(t, !strings.Contains(b.Log(), "the last writes"), b.Log())
	b.command(t, 0, []string{"restore", "file://" + bucket, data})
	nodeOn(t, data).Restart(t).pop("q", "batch=10").want("a")
}

func TestOS8_AStopSaysWhatItCouldNotShip(t *testing.T) {
	bucket := filepath.Join(t.TempDir(), "bucket")
	assert.NilError(t, os.Mkdir(bucket, 0o700))
	b, e := own(t, bucketAt(bucket)...)
	e.shipped()
	assert.NilError(t, os.Rename(bucket, bucket+".away"))
	e.push("q", "p", "a")
	member := b.members()[0]
	member.Stop()
	said := member.Log()
	assert.Assert(t, strings.Contains(said, "the writes since "), said)
	assert.Equal(t, member.State().ExitCode(), 10)
	assert.Assert(t, !strings.Contains(said, "majority"), said)
}

func TestOS8_AStopMendsABackupThatHasLostALogObject(t *testing.T) {
	for name, stop := range map[string]func(*broker){
		"at once": func(b *broker) { b.Stop() },
		"one by one": func(b *broker) {
			for _, member := range slices.Backward(b.members()) {
				member.Stop()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bucket, data := t.TempDir(), filepath.Join(t.TempDir(), "restored")
			b, e := own(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_BACKUP_INTERVAL_S=1")
			e.shipped()
			e.push("q", "p", "a")
			e.shipped()
			logs, err := filepath.Glob(bucket + "/*/log/*")
			assert.NilError(t, err)
			e.push("q", "p", "b")
			e.shipped()
			assert.NilError(t, os.Remove(logs[len(logs)-1]))
			stop(b)
			b.command(t, 0, []string{"restore", "file://" + bucket, data})
			nodeOn(t, data).Restart(t).pop("q", "batch=10").want("a", "b")
		})
	}
}

func TestOS14_AnInterruptedRestoreLeavesNothing(t *testing.T) {
	bucket, out := t.TempDir(), t.TempDir()
	b, e := own(t, bucketAt(bucket)...)
	e.shipped()
	b.Kill()
	// A link to itself cannot be read, so the restore keeps trying.
	parts, err := filepath.Glob(bucket + "/*/file/*")
	for _, part := range parts {
		err = errors.Join(err, os.Remove(part), os.Symlink(filepath.Base(part), part))
	}
	program, buildErr := harness.Binary()
	restore := exec.CommandContext(t.Context(), program, "restore", "file://"+bucket, filepath.Join(out, "data"))
	if err := errors.Join(err, buildErr, restore.Start()); err != nil {
		t.Fatal(err)
	}
	isEmpty := func() bool {
		entries, err := os.ReadDir(out)
		return err == nil && len(entries) == 0
	}
	e.eventually("the restore has begun", func() bool { return !isEmpty() })
	if err := errors.Join(restore.Process.Signal(os.Interrupt), restore.Wait()); restore.ProcessState.ExitCode() != 1 || !isEmpty() {
		t.Errorf("%v; the directory is empty: %t", err, isEmpty())
	}
}

func TestOS34_AMissingBucketDegradesEveryMemberAndStopsNothing(t *testing.T) {
	bucket := filepath.Join(t.TempDir(), "unmounted")
	b, e := ownWithFailingBucket(t, bucketAt(bucket)...)
	covers(t, "OS6")
	for _, member := range b.members() {
		e := newEnv(t, member.URL)
		e.eventually("/health names the bucket", func() bool { return strings.Contains(string(e.get("/health").body), bucket) })
		find(t, e.get("/health").obj(http.StatusOK).is("status", "degraded").list("failing"), "operation", "backup_log")
		e.hasMetric(`queend_storage_failing{operation="backup_log"} 1`)
		e.hasMetric("queend_backup_forked 0\n")
	}
	e.push("q", "p", "a")
	if !strings.Contains(b.Log(), "the directory of the bucket must exist") {
		t.Error("the log does not name the cause")
	}
	b.command(t, 1, []string{"bucket", "check"}, "QUEEN_OBJECT_URL", bucket, "must exist")
	b.command(t, 1, []string{"bucket", "status"}, "failing", "must exist")

	if err := os.Mkdir(bucket, 0o700); err != nil {
		t.Fatal(err)
	}
	b.command(t, 0, []string{"bucket", "check"}, "works")
}

func TestOS34_HealthNamesTheBucketOnlyToACallerWithAToken(t *testing.T) {
	bucket := filepath.Join(t.TempDir(), "unmounted")
	_, e := ownWithFailingBucket(t, append(bucketAt(bucket), "JWT_ENABLED=true", "JWT_SECRET="+jwtSecret)...)
	reader := e.as(`{"role":"read-only"}`)
	e.eventually("/health names the bucket", func() bool { return strings.Contains(string(reader.get("/health").body), bucket) })
	health := e.get("/health").obj(http.StatusOK).is("status", "degraded")
	if find(t, health.list("failing"), "operation", "backup_log"); strings.Contains(health.text(), bucket) {
		t.Errorf("without a token: %s", health.text())
	}
}

func TestOS10_ACopyOfTheDirectoryForksAndGetsANewTimeline(t *testing.T) {
	t.Parallel()
	record(t)
	bucket, dir := t.TempDir(), t.TempDir()
	original := nodeOn(t, filepath.Join(dir, "original"), bucketAt(bucket)...)
	copied := nodeOn(t, filepath.Join(dir, "copy"), bucketAt(bucket)...)
	e := original.Restart(t)
	first := e.shipped().str("timeline")
	e.hasMetric("queend_backup_lag_seconds ")
	e.hasMetric(`queend_bucket_requests_total{kind="create",result="failed"} 0`)
	e.post(bucketPath+"/new-timeline", "").want(http.StatusConflict)
	original.command(t, 1, []string{"bucket", "new-timeline", "-dry-run"}, "no fork")
	original.Stop()
	if out, err := exec.Command("cp", "-a", original.Data, copied.Data).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	e = original.Restart(t)
	e.push("q", "p", "original")
	e.shipped()
	original.Stop()

	e = copied.Restart(t)
	e.push("q", "p", "copy")
	e.eventually("the fork is reported", func() bool { return strings.Contains(string(e.get("/health").body), "new-timeline") })
	e.hasMetric("queend_backup_forked 1\n")
	copied.command(t, 2, []string{"bucket", "new-timeline"}, first, "-yes")
	copied.command(t, 1, []string{"bucket", "status"}, "stopped by a fork")
	second := e.post(bucketPath+"/new-timeline", "").obj(http.StatusOK).is("forked", false).str("timeline")
	e.get("/api/v1/audit?action=bucket.timeline").obj(http.StatusOK).list("entries")[0].at("details").is("timeline", second)
	e.shipped()

	restored := nodeOn(t, filepath.Join(dir, "restored"))
	restore := []string{"restore", "file://" + bucket, restored.Data}
	copied.command(t, 2, restore, first, original.Data, second, copied.Data, "-timeline")
	copied.command(t, 0, append(restore, "-timeline", second))
	restored.Restart(t).pop("q", "batch=10").want("copy")
}

func TestOS39_AStartReportsTheManifestsThatWereDeleted(t *testing.T) {
	bucket := t.TempDir()
	b, e := own(t, "QUEEN_OBJECT_URL=file://"+bucket, "QUEEN_BACKUP_INTERVAL_S=1")
	e.shipped()
	b.Stop()
	bases, err := filepath.Glob(bucket + "/*/base")
	assert.NilError(t, err)
	assert.NilError(t, os.RemoveAll(bases[0]))
	b.Restart(t).shipped()
	manifests, err := os.ReadDir(bases[0])
	assert.NilError(t, err)
	assert.Equal(t, len(manifests), 1)
	singleNodeOnly(t, "another member may lead, which does not know of the deleted base (OS39)")
	assert.Assert(t, strings.Contains(b.Log(), "lifecycle rule"), b.Log())
}
