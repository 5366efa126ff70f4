package packaging

import (
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestSystemdIsToldOfReadinessAndOfTheStop(t *testing.T) {
	for _, want := range []string{"\nType=notify\n", " AF_UNIX"} {
		if !strings.Contains(read(t, "queend.service"), want) {
			t.Errorf("the unit has no %q", want)
		}
	}
	path := filepath.Join(t.TempDir(), "s")
	socket, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close() //nolint:errcheck // only read from
	b := start(t, t.TempDir(), "env", "NOTIFY_SOCKET="+path, queend(t))
	await := func(want string) {
		t.Helper()
		if err := socket.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		for state := make([]byte, 256); ; {
			n, _, err := socket.ReadFrom(state)
			if err != nil {
				t.Fatalf("no %s: %v", want, err)
			}
			if strings.Contains(string(state[:n]), want) {
				return
			}
		}
	}
	await("EXTEND_TIMEOUT_USEC=")
	await("READY=1")
	b.post("/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`)
	b.stop()
	await("STOPPING=1")
}

func TestTheUnitKeepsRestartingAfterWhatMayMendItself(t *testing.T) {
	for _, want := range []string{"\nStartLimitIntervalSec=0\n", "\nRestart=on-failure\n", "\nRestartPreventExitStatus=2 3\n"} {
		if !strings.Contains(read(t, "queend.service"), want) {
			t.Errorf("the unit has no %q", want)
		}
	}
}

// A fatal signal ends the process in the same way as a panic or a fatal error.
func TestACrashDoesNotLookLikeABadSetting(t *testing.T) {
	b := start(t, t.TempDir(), queend(t))
	if err := b.cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	err := b.cmd.Wait()
	if status, ok := b.cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || status.Signal() != syscall.SIGABRT || status.CoreDump() {
		t.Errorf("the broker ended with %v", err)
	}
}

func TestTheHealthCheckOfTheImageFollowsTheBroker(t *testing.T) {
	check := regexp.MustCompile(`(?m)^HEALTHCHECK .*CMD \["/queend", "(\w+)"\]$`).FindStringSubmatch(read(t, "Dockerfile"))
	if check == nil {
		t.Fatal("the Dockerfile has no health check")
	}
	b := start(t, t.TempDir(), queend(t))
	for _, want := range []int{0, 1} {
		cmd := exec.Command(queend(t), check[1])
		cmd.Env = b.cmd.Env
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != want {
			t.Fatalf("%v, want exit code %d: %s", err, want, out)
		}
		if want == 0 {
			b.stop()
		}
	}
}

func TestTheDocumentedVolumeIsTheDataDirectoryOfTheImage(t *testing.T) {
	mounts := regexp.MustCompile(`docker run .*?-v [\w-]+:(\S+)`).FindAllStringSubmatch(read(t, "../docs/operate/operations.md")+read(t, "../README.md"), -1)
	if len(mounts) == 0 {
		t.Fatal("no docker run is documented")
	}
	for _, m := range mounts {
		if !strings.Contains(read(t, "Dockerfile"), "\nENV QUEEN_DATA_DIR="+m[1]+"\nVOLUME "+m[1]+"\n") {
			t.Errorf("the image does not keep its data in %s", m[1])
		}
	}
}
