package packaging

import (
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"
)

var debian = flag.Bool("debian", false, "run the tests that need root, lintian, mmdebstrap and a Debian mirror")

// The release from whose package the upgrade starts.
const previousCommit, previousVersion = "79253ef9", "v0.3.0"

// debUnderTest returns the package of this checkout.
func debUnderTest(t *testing.T) string {
	t.Helper()
	if !*debian {
		t.Skip("make test SUITE=deb runs it")
	}
	return filepath.Join(release(t), native+".deb")
}

// previousDeb builds the package of the previous release, with that release's own scripts.
func previousDeb(t *testing.T) string {
	t.Helper()
	source := t.TempDir()
	run(t, "..", "git", "archive", "--output", filepath.Join(source, "tree.tar"), previousCommit)
	run(t, source, "tar", "-xf", "tree.tar")
	committed := strings.TrimSpace(run(t, "..", "git", "log", "-1", "--format=%ct", previousCommit))
	run(t, source, "env", "SOURCE_DATE_EPOCH="+committed, "make", "release", "VERSION="+previousVersion, "TARGETS=linux/"+runtime.GOARCH)
	return filepath.Join(source, "dist", native+".deb")
}

// The copyright file would state the licence of queend itself, which has none.
func TestDebianLintianMissesOnlyTheCopyrightFile(t *testing.T) {
	found := run(t, ".", "lintian", "--display-info", "--display-experimental", "--pedantic", "--fail-on", "none", debUnderTest(t))
	assert.Equal(t, found, "E: queend: no-copyright-file\n")
}

// debianRoot is a Debian system in a temporary directory. Its systemd is not running.
type debianRoot struct {
	t   *testing.T
	dir string
}

func newDebianRoot(t *testing.T, extraPackage string) debianRoot {
	t.Helper()
	r := debianRoot{t, filepath.Join(t.TempDir(), "root")}
	// In a namespace of their own, no mounts can be left behind for the cleanup to delete through.
	run(t, ".", "unshare", "--mount", "mmdebstrap", "--variant=essential", "--include="+extraPackage, "bookworm", r.dir)
	return r
}

// sh runs a shell command in the system, as root.
func (r debianRoot) sh(command string) string {
	r.t.Helper()
	return run(r.t, ".", "chroot", r.dir, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", command)
}

// install fails if dpkg has to ask a question, because it has no input.
func (r debianRoot) install(deb string) {
	r.t.Helper()
	run(r.t, ".", "cp", deb, filepath.Join(r.dir, "queend.deb"))
	r.sh("dpkg --install /queend.deb")
}

// start starts the broker with the user, the data directory and the settings that the unit gives it.
func (r debianRoot) start() *running {
	r.t.Helper()
	r.sh("install -d -o queend -g queend -m 700 /var/lib/queend")
	return start(r.t, r.dir, "chroot", r.dir, "sh", "-aec", `QUEEN_DATA_DIR=/var/lib/queend; . /etc/queend/queend.env
		exec setpriv --reuid=queend --regid=queend --clear-groups /usr/bin/queend`)
}

// command runs the installed program as a client of a broker.
func (r debianRoot) command(b *running, args string) string {
	r.t.Helper()
	return r.sh("QUEEND_URL=" + b.base + " queend " + args)
}

func TestDebianUpgradesAndRemovalsKeepTheData(t *testing.T) {
	deb, r := debUnderTest(t), newDebianRoot(t, "systemd")
	settings, enabled := r.dir+"/etc/queend/queend.env", r.dir+"/etc/systemd/system/multi-user.target.wants/queend.service"

	r.install(previousDeb(t))
	r.sh("echo QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32) + " >> /etc/queend/queend.env; systemctl enable queend")
	edited, user := read(t, settings), r.sh("id queend")
	b := r.start()
	assert.Assert(t, cmp.Contains(r.command(b, "health -json"), `"version":"`+previousVersion+`"`))
	b.post("/api/v1/configure", `{"queue":"orders","options":{"encryptionEnabled":true}}`)
	r.command(b, `push orders '"order-1"' '"order-2"' '"order-3"'`)
	assert.Assert(t, cmp.Contains(r.command(b, "pop -ack orders"), "order-1"))

	r.install(deb) // while the previous version runs
	b.stop()
	assert.Equal(t, r.sh("dpkg --verify queend"), "??5?????? c /etc/queend/queend.env\n")
	assert.Equal(t, read(t, settings), edited)
	assert.Equal(t, r.sh("stat -c '%a %U' /etc/queend/queend.env"), "600 root\n")
	assert.Equal(t, r.sh("systemctl is-enabled queend"), "enabled\n")
	b = r.start()
	assert.Assert(t, cmp.Contains(r.command(b, "health -json"), `"version":"`+version+`"`))
	assert.Assert(t, cmp.Contains(r.command(b, "pop -ack orders"), "order-2"))
	b.stop()

	r.sh("dpkg --remove queend")
	assertMissing(t, r.dir+"/usr/bin/queend")
	assertMissing(t, enabled)
	assert.Equal(t, read(t, settings), edited)

	r.sh("dpkg --purge queend")
	assert.Equal(t, r.sh("find / -name '*queend*' ! -name queend.deb -prune | sort"), "/etc/queend\n/var/lib/queend\n")
	assert.Equal(t, r.sh("id queend"), user)

	r.install(deb)
	assertMissing(t, enabled)
	assert.NilError(t, os.Rename(settings+".saved", settings))
	b = r.start()
	assert.Assert(t, cmp.Contains(r.command(b, "pop -ack orders"), "order-3"))
	b.stop()
}

func TestDebianWithoutSystemdGetsTheUser(t *testing.T) {
	deb, r := debUnderTest(t), newDebianRoot(t, "passwd")
	r.install(deb)
	r.install(deb) // finds that the user exists
	b := r.start()
	assert.Equal(t, r.command(b, "push orders 1"), "1 queued\n")
	b.stop()
	r.sh("dpkg --purge queend")
	assertMissing(t, r.dir+"/usr/bin/queend")
}
