package process

import (
	"net"
	"os/exec"
	"strings"
	"testing"
)

func TestANetworkHasOnlyALoopbackOfItsOwn(t *testing.T) {
	network, err := NewNetwork()
	if err != nil {
		t.Skip(err)
	}
	defer network.Close()
	outside, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer outside.Close() //nolint:errcheck // nothing was sent

	var devices []byte
	err = network.Do(func() error {
		inside, err := net.Listen("tcp", outside.Addr().String()) // the port would be taken in the same namespace
		if err != nil {
			return err
		}
		defer inside.Close() //nolint:errcheck // nothing was sent
		conn, err := net.Dial("tcp", inside.Addr().String())
		if err != nil {
			return err
		}
		defer conn.Close() //nolint:errcheck // nothing was sent
		devices, err = exec.Command("cat", "/proc/self/net/dev").Output()
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if strings.Count(string(devices), ":") != 1 || !strings.Contains(string(devices), "lo:") {
		t.Errorf("a child process has these devices:\n%s", devices)
	}
}
