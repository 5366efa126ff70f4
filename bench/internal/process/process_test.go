package process

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"queend/bench/internal/benchtest"
)

func TestMain(m *testing.M) { os.Exit(benchtest.Run(m)) }

func TestAServerThatIsGoneIsReportedWithHowItEnded(t *testing.T) {
	p, err := NewBroker(benchtest.Binary, t.TempDir())
	if err == nil {
		err = p.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	if tail := p.LogTail(5); strings.Contains(tail, "has ended") {
		t.Errorf("of a server that runs: %q", tail)
	}
	if err := p.signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-p.Exited
	if tail := p.LogTail(5); !strings.HasSuffix(tail, "the process has ended: signal: killed") {
		t.Errorf("of a server that was killed: %q", tail)
	}
}

func TestAPeakWithoutASampleIsAnError(t *testing.T) {
	cmd := exec.Command("true")
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if peak, err := PeakRSS(cmd.Process.Pid); err == nil {
		t.Errorf("a process that has ended has a peak of %d", peak)
	}
}
