//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"gotest.tools/v3/assert"

	"queend/test/fusedisk"
)

// isolatedVariable is set for the copy of the test program that isolated starts.
const isolatedVariable = "QUEEND_CLUSTER_ISOLATED"

// exitUnsupported is the exit code of that copy if the kernel lacks something.
const exitUnsupported = 77

// isolated runs the calling test again in a process with its own network, mounts and process ids. It
// returns true in that process, and false in the caller once it has ended. However it ends, the
// kernel then removes its members, namespaces, firewall rules and temporary files.
func isolated(t *testing.T) bool {
	t.Helper()
	if os.Getenv(isolatedVariable) != "" {
		assert.Assert(t, os.Getpid() == 1, "%s is for the test's own use: unset it", isolatedVariable)
		if err := furnish(t); err != nil {
			fmt.Println(err)
			os.Exit(exitUnsupported)
		}
		return true
	}
	if os.Getenv("QUEEND_CLUSTER_FAULTS") == "" {
		t.Skip("run it with make test-full SUITE=cluster-faults, as root")
	}
	for _, tool := range []string{"ip", "nft", "nsenter"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("NO FAULTS WERE INJECTED: %v; install iproute2 and nftables", err)
		}
	}
	runtime.LockOSThread() // Pdeathsig refers to the thread
	cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$", fmt.Sprint("-test.short=", testing.Short()))
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), isolatedVariable+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		t.Skipf("NO FAULTS WERE INJECTED: namespaces need root: %v", err)
	}
	err := cmd.Wait()
	if cmd.ProcessState.ExitCode() == exitUnsupported {
		t.Skip("NO FAULTS WERE INJECTED: this system lacks FUSE, veth, bridges or nftables")
	}
	assert.NilError(t, err)
	return false
}

// furnish gives the isolated process a private /run, for the names of namespaces and for temporary
// files, and tries out what the tests need.
func furnish(t *testing.T) error {
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		return fmt.Errorf("mounting a private /run: %w", err)
	}
	t.Setenv("TMPDIR", "/run")
	mounted := false
	t.Run("FUSE", func(t *testing.T) { mounted = fusedisk.NewMount(t, fusedisk.ChangesOnly) != nil })
	if !mounted {
		return errors.New("no FUSE file system can be mounted")
	}
	n, err := newNetwork(1)
	if err != nil {
		return err
	}
	return errors.Join(tool("link set lo up", "ip", "-batch", "-"), n.filter(func(_, _ int) bool { return true }), n.close())
}
