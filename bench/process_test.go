package main

import (
	"strings"
	"syscall"
	"testing"
)

func TestAServerThatIsGoneIsReportedWithHowItEnded(t *testing.T) {
	p, err := newBroker(binary, t.TempDir())
	if err == nil {
		err = p.start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer p.kill()
	if tail := p.logTail(5); strings.Contains(tail, "has ended") {
		t.Errorf("of a server that runs: %q", tail)
	}
	if err := p.signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	<-p.exited
	if tail := p.logTail(5); !strings.HasSuffix(tail, "the process has ended: signal: killed") {
		t.Errorf("of a server that was killed: %q", tail)
	}
}
