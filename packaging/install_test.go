package packaging

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"gotest.tools/v3/assert"
	"gotest.tools/v3/assert/cmp"

	"queend/client"
)

// exercise runs an installed program as a broker in dir, and uses its commands from another
// directory to push, pop, ack and replay. It leaves one message pending in the queue "orders".
func exercise(t *testing.T, program, dir, wantVersion string) {
	t.Helper()
	b, elsewhere := start(t, dir, program), t.TempDir()
	command := func(args ...string) string {
		t.Helper()
		return run(t, elsewhere, append([]string{"env", "-i", "QUEEND_URL=" + b.base, program}, args...)...)
	}
	assert.Assert(t, cmp.Contains(command("version"), "queend "+wantVersion+" "))
	assert.Assert(t, cmp.Contains(command("health", "-json"), `"version":"`+wantVersion+`"`))
	assert.Equal(t, command("push", "orders", `"paid"`, `"declined"`), "2 queued\n")

	c, err := client.Open(client.Config{URLs: []string{b.base}})
	assert.NilError(t, err)
	for _, status := range []client.AckStatus{client.AckCompleted, client.AckDeadLetter} {
		var m client.Message
		assert.NilError(t, json.Unmarshal([]byte(command("pop", "-json", "orders")), &m))
		_, err := c.Ack(t.Context(), m.Ack("", status))
		assert.NilError(t, err)
	}
	assert.Assert(t, cmp.Contains(command("dlq", "replay", "-json", "orders"), `"replayed":1`))
	assert.Assert(t, cmp.Contains(command("pop", "-ack", "orders"), "declined"))
	command("push", "orders", `"pending"`)
	b.stop()
}

func assertMissing(t *testing.T, path string) {
	t.Helper()
	_, err := os.Lstat(path)
	assert.Assert(t, errors.Is(err, fs.ErrNotExist), "%s: %v", path, err)
}

// dpkgIn returns a function that runs dpkg on an empty system in root. The scripts of a
// package run without chroot, because root has no shell, and find it through DPKG_ROOT.
func dpkgIn(t *testing.T, root string) func(args ...string) {
	t.Helper()
	command := []string{"env", "PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin"} // dpkg insists on ldconfig
	if os.Geteuid() != 0 {
		command = append(command, have(t, "fakeroot"))
	}
	command = append(command, have(t, "dpkg"), "--root="+root, "--log="+filepath.Join(root, "dpkg.log"),
		"--force-script-chrootless", "--path-include=*") // minimal systems exclude manual pages
	run(t, root, "mkdir", "-p", "etc", "var/lib/dpkg/updates", "var/lib/dpkg/info")
	run(t, root, "touch", "var/lib/dpkg/status")
	return func(args ...string) {
		t.Helper()
		run(t, root, append(command, args...)...)
	}
}

func TestTheDebInstallsAndItsRemovalKeepsTheData(t *testing.T) {
	have(t, "systemd-sysusers")
	root := t.TempDir()
	dpkg, deb := dpkgIn(t, root), filepath.Join(release(t), native+".deb")
	dpkg("--install", deb)

	assert.Assert(t, cmp.Regexp(`(?m)^queend:x:\d+:\d+:.*:/var/lib/queend:`, read(t, root+"/etc/passwd")))
	assert.Assert(t, cmp.Contains(run(t, root, "gzip", "-dc", "usr/share/man/man1/queend.1.gz"), ".TH QUEEND 1"))
	assert.Assert(t, cmp.Contains(read(t, root+"/usr/share/bash-completion/completions/queend"), "complete "))
	assert.Assert(t, cmp.Contains(read(t, root+"/usr/share/zsh/vendor-completions/_queend"), "#compdef queend"))
	assert.Assert(t, read(t, root+"/usr/share/doc/queend/THIRD-PARTY.txt") == read(t, filepath.Join(release(t), native+".THIRD-PARTY.txt")))
	assert.Equal(t, run(t, root, "stat", "-c", "%a", "etc/queend/queend.env"), "600\n")
	unit := read(t, root+"/usr/lib/systemd/system/queend.service")
	assert.Assert(t, cmp.Contains(unit, "\nExecStart=/usr/bin/queend\n"))
	assert.Assert(t, cmp.Contains(unit, "\nEnvironmentFile=-/etc/queend/queend.env\n"))

	program, state, settings := root+"/usr/bin/queend", root+"/var/lib/queend", root+"/etc/queend/queend.env"
	assert.NilError(t, os.Mkdir(state, 0o700)) // as systemd does at the first start
	exercise(t, program, state, version)

	assert.NilError(t, os.WriteFile(settings, []byte("PORT=7000\n"), 0o600))
	dpkg("--install", deb) // runs the same steps as an upgrade
	dpkg("--remove", "queend")
	assertMissing(t, program)
	assert.Equal(t, read(t, settings), "PORT=7000\n")
	dpkg("--purge", "queend")
	assertMissing(t, settings)

	dpkg("--install", deb)
	b := start(t, state, program)
	assert.Assert(t, cmp.Contains(run(t, root, program, "pop", "-url", b.base, "orders"), "pending"))
	b.stop()
}

func TestAPurgeKeepsEveryEncryptionKey(t *testing.T) {
	root := t.TempDir()
	settings := root + "/etc/queend/queend.env"
	assert.NilError(t, os.MkdirAll(filepath.Dir(settings), 0o700))
	purge := func(text string) { // in the order of dpkg
		t.Helper()
		assert.NilError(t, os.WriteFile(settings, []byte(text), 0o600))
		run(t, ".", "env", "DPKG_ROOT="+root, "scripts/postremove", "remove")
		assert.NilError(t, os.Remove(settings))
		run(t, ".", "env", "DPKG_ROOT="+root, "scripts/postremove", "purge")
	}
	purge(read(t, "queend.env") + "JWT_SECRET=s\n")
	assertMissing(t, settings+".saved")

	purge("QUEEN_ENCRYPTION_KEY=first\n")
	purge("QUEEN_ENCRYPTION_KEY=second\n")
	purge("QUEEN_ENCRYPTION_KEY=second\n")
	assert.Equal(t, run(t, filepath.Dir(settings), "sh", "-c", "cat *; stat -c %a *"),
		"QUEEN_ENCRYPTION_KEY=second\nQUEEN_ENCRYPTION_KEY=first\n600\n600\n")
}

func TestPostinstallWarnsIfItCannotCreateTheUserInAnotherRoot(t *testing.T) {
	// PATH has no systemd-sysusers, and the commands for the running system only report their call.
	bin := t.TempDir()
	assert.NilError(t, os.Symlink(have(t, "grep"), filepath.Join(bin, "grep")))
	for _, name := range []string{"getent", "useradd", "systemctl"} {
		assert.NilError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\necho \"$0 was called\" >&2\nexit 1\n"), 0o700))
	}
	root := t.TempDir()
	f := func(want string) {
		t.Helper()
		var stderr strings.Builder
		script := exec.Command("scripts/postinstall", "configure")
		script.Env, script.Stderr = []string{"PATH=" + bin, "DPKG_ROOT=" + root}, &stderr
		err := script.Run()
		assert.NilError(t, err, stderr.String())
		assert.Equal(t, stderr.String(), want)
	}
	warning := "systemd-sysusers is missing: create the user queend in " + root + " before you start the broker\n"
	f(warning) // the root has no etc/passwd yet

	assert.NilError(t, os.Mkdir(root+"/etc", 0o700))
	assert.NilError(t, os.WriteFile(root+"/etc/passwd", []byte("queend-old:x:998:998:::\nold-queend:x:997:997:::\n"), 0o600))
	f(warning)

	assert.NilError(t, os.WriteFile(root+"/etc/passwd", []byte("root:x:0:0:::\nqueend:x:999:999:::\n"), 0o600))
	f("")
}

func TestTheEnvironmentFileNamesSettingsThatExist(t *testing.T) {
	known := run(t, ".", queend(t), "man")
	settings := regexp.MustCompile(`(?m)^#?(\w+)=`).FindAllStringSubmatch(read(t, "queend.env"), -1)
	assert.Assert(t, len(settings) > 0)
	for _, setting := range settings {
		assert.Check(t, strings.Contains(known, setting[1]), "the manual page does not list %s", setting[1])
	}
}

// The clone has the last commit of this checkout, without its uncommitted changes.
func TestACloneInstallsAProgramThatKnowsItsVersion(t *testing.T) {
	if err := exec.Command(have(t, "git"), "ls-files", "--error-unmatch", "../Makefile").Run(); err != nil {
		t.Skip("this is not a git checkout")
	}
	checkout, err := filepath.Abs("..")
	assert.NilError(t, err)
	clone, gobin, destdir := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "a root")
	const tag = "v1.98.7"
	run(t, clone, "git", "clone", "--quiet", "--depth=1", "--no-tags", (&url.URL{Scheme: "file", Path: checkout}).String(), ".")
	run(t, clone, "git", "tag", "--no-sign", tag)

	run(t, clone, "make", "install", "DESTDIR="+destdir, "PREFIX=/opt/queend")
	// With the flags of make build, the packages are already in the build cache.
	// The version comes from git, which is Go's default but may be turned off in GOFLAGS.
	run(t, clone, "env", "GOBIN="+gobin, "CGO_ENABLED=0", "go", "install", "-trimpath", "-buildvcs=auto", "./cmd/queend")
	away := filepath.Join(t.TempDir(), "clone")
	assert.NilError(t, os.Rename(clone, away)) // the programs must not need it

	prefix := destdir + "/opt/queend"
	exercise(t, prefix+"/bin/queend", t.TempDir(), tag)
	exercise(t, gobin+"/queend", t.TempDir(), tag)
	assert.Assert(t, cmp.Contains(read(t, prefix+"/share/man/man1/queend.1"), ".TH QUEEND 1"))
	assert.Assert(t, cmp.Contains(read(t, prefix+"/share/bash-completion/completions/queend"), "complete "))
	assert.Assert(t, cmp.Contains(read(t, prefix+"/share/zsh/site-functions/_queend"), "#compdef queend"))

	run(t, away, "make", "uninstall", "DESTDIR="+destdir, "PREFIX=/opt/queend")
	assert.Equal(t, run(t, destdir, "find", ".", "-type", "f"), "")
}
