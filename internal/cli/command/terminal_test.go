package command

import (
	"os"
	"testing"
)

func TestTheEnvironmentTurnsColourOff(t *testing.T) {
	for pair, want := range map[string]bool{"TERM=xterm": true, "NO_COLOR=": true, "NO_COLOR=0": false, "TERM=dumb": false} {
		if allowsColour([]string{pair}) != want {
			t.Errorf("%s: not %v", pair, want)
		}
	}
}

// cron and systemd give a command the null device, which is a character device too.
func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close() //nolint:errcheck // never written to
	if IsTerminal(null) || canAsk(null, null) {
		t.Error("it counts as a terminal")
	}
}
