package harness

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Brokers listen on ports below the kernel's ephemeral range, so that an outgoing connection
// cannot take a port between its reservation and the start of the broker.
const firstPort, portCount = 23000, 1000

// reservePort returns a loopback TCP port that is free and that no other test gets until the
// reservation is closed. Without a reservation, two suites could pick the same port before
// either broker has bound it, and one test would talk to the other's broker. The reservation
// is a UDP socket with the same number: it works across processes and ends with its process.
func reservePort() (port string, reservation io.Closer, err error) {
	start := rand.IntN(portCount)
	for i := range portCount {
		port = strconv.Itoa(firstPort + (start+i)%portCount)
		if reservation, err = net.ListenPacket("udp", "127.0.0.1:"+port); err != nil {
			continue
		}
		var l net.Listener
		if l, err = net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			if err = l.Close(); err == nil {
				return port, reservation, nil
			}
		}
		err = errors.Join(err, reservation.Close())
	}
	return "", nil, fmt.Errorf("no free port from %d to %d: %w", firstPort, firstPort+portCount-1, err)
}

// Port reserves a loopback port until the end of the test.
func Port(t testing.TB) string {
	t.Helper()
	port, reservation, err := reservePort()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := reservation.Close(); err != nil {
			t.Error(err)
		}
	})
	return port
}
