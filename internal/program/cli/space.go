package cli

import (
	"fmt"

	"queend/internal/base/platform"
)

// spaceFlag lets a user overrule checkSpace, which knows nothing of compression or of wrong reports.
func (cmd *command) spaceFlag() {
	cmd.boolFlag(&cmd.c.skipSpaceCheck, "skip-space-check", "write even if the disk reports too little free space")
}

// checkSpace returns an error if some bytes do not fit at a path.
func (c *console) checkSpace(path string, bytes int64) error {
	if err := platform.CheckSpace(path, bytes); err != nil && !c.skipSpaceCheck {
		return fmt.Errorf("%w; -skip-space-check tries anyway", err)
	}
	return nil
}

// claimSpace checks that some bytes fit at a path before they are written. A person also sees the
// numbers if they fit. A script does not, because cron mails whatever a job prints.
func (c *console) claimSpace(path string, bytes int64) error {
	err := c.checkSpace(path, bytes)
	if err == nil && c.interactive && bytes > 0 {
		fmt.Fprintln(c.stderr, escape(spaceText(path, bytes)))
	}
	return err
}

func spaceText(path string, bytes int64) string {
	text := fmt.Sprintf("%s needs about %d bytes of disk space", path, bytes)
	if free, known := platform.FreeSpace(path); known {
		text += fmt.Sprintf(", and %d are free", free)
	}
	return text
}
