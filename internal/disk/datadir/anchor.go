package datadir

import (
	"fmt"
	"hash/crc32"
	"io"
	"strings"
)

// Anchor ties the broker's steady clock to the uptime of the machine. The next process can then tell how
// much time has passed, even if the system clock was set meanwhile. It is one line in LOCK: the fields
// in their order and the CRC-32C of that text in hexadecimal, separated by spaces.
//
// It is not synced, copied or backed up, because the broker can do without it.
type Anchor struct {
	BootID   string
	BootedAt int64 // in steady time

	// The last downtime that only the system clock has measured, in steady time.
	DownStart, DownEnd int64
}

func (a Anchor) line() string {
	text := fmt.Sprintf("%s %d %d %d", a.BootID, a.BootedAt, a.DownStart, a.DownEnd)
	return fmt.Sprintf("%s %08x\n", text, crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

// Anchor returns what an earlier process has saved, or the zero value if that is missing or damaged.
func (d *Dir) Anchor() (a Anchor, err error) {
	text, err := io.ReadAll(io.NewSectionReader(d.lock, 0, 256))
	_, malformed := fmt.Sscan(string(text), &a.BootID, &a.BootedAt, &a.DownStart, &a.DownEnd)
	if malformed != nil || !strings.HasPrefix(string(text), a.line()) {
		return Anchor{}, err
	}
	return a, err
}

// SetAnchor replaces the anchor.
func (d *Dir) SetAnchor(a Anchor) error {
	_, err := d.lock.WriteAt([]byte(a.line()), 0)
	return err
}
