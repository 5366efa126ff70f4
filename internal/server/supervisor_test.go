package server

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
)

func TestALongStartKeepsExtendingTheTimeOut(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("NOTIFY_SOCKET", "notify")
	socket, err := net.ListenPacket("unixgram", "notify")
	if err != nil {
		t.Fatal(err)
	}
	defer extendStart(slog.New(slog.DiscardHandler), time.Millisecond, func() string { return "reading" })()
	defer socket.Close() //nolint:errcheck // only read from
	if err := socket.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		state := make([]byte, 256)
		if n, _, err := socket.ReadFrom(state); err != nil || !strings.HasSuffix(string(state[:n]), "\nEXTEND_TIMEOUT_USEC=90000000") {
			t.Fatalf("%q, %v", state[:n], err)
		}
	}
}
