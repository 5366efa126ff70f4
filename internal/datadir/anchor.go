package datadir

import (
	"fmt"
	"hash/crc32"
	"io"
	"strings"
)

// An anchor ties the broker's steady clock to the uptime of the machine. The next process can then
// tell how much time has passed, even if the system clock was set meanwhile. It is one line in LOCK:
//
//	boot id, space, the steady time at the boot in microseconds, space, CRC-32C of both in hexadecimal
//
// It is not synced, copied or backed up, because it means nothing after the next boot.

func anchorLine(bootID string, bootedAt int64) string {
	text := fmt.Sprintf("%s %d", bootID, bootedAt)
	return fmt.Sprintf("%s %08x\n", text, crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

// Anchor returns the steady time at a boot, if an earlier process has saved it.
func (d *Dir) Anchor(bootID string) (bootedAt int64, found bool, err error) {
	text, err := io.ReadAll(io.NewSectionReader(d.lock, 0, 256))
	if err != nil {
		return 0, false, err
	}
	_, scanErr := fmt.Sscan(string(text), new(string), &bootedAt)
	return bootedAt, scanErr == nil && strings.HasPrefix(string(text), anchorLine(bootID, bootedAt)), nil
}

// SetAnchor replaces the anchor.
func (d *Dir) SetAnchor(bootID string, bootedAt int64) error {
	_, err := d.lock.WriteAt([]byte(anchorLine(bootID, bootedAt)), 0)
	return err
}
