package cli

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"queend/internal/cli/exit"
)

func TestTheDemoSaysWhatToDoIfItsPortIsTaken(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close() //nolint:errcheck // nothing was accepted
	code, _, said := start(t, nil, "demo", "-port", fmt.Sprint(taken.Addr().(*net.TCPAddr).Port))
	if code != exit.Failure || !strings.Contains(said, "-port") {
		t.Errorf("%d %s", code, said)
	}
}
