package command

import (
	"fmt"

	"queend/internal/platform"
)

// CheckSpace returns an error if some bytes do not fit at a path.
func (c *Console) CheckSpace(path string, bytes int64) error {
	if err := platform.CheckSpace(path, bytes); err != nil && !c.SkipSpaceCheck {
		return fmt.Errorf("%w; -skip-space-check tries anyway", err)
	}
	return nil
}

// ClaimSpace checks that some bytes fit at a path before they are written. A person also sees the
// numbers if they fit. A script does not, because cron mails whatever a job prints.
func (c *Console) ClaimSpace(path string, bytes int64) error {
	err := c.CheckSpace(path, bytes)
	if err == nil && c.Interactive && bytes > 0 {
		fmt.Fprintln(c.Stderr, Escape(SpaceText(path, bytes)))
	}
	return err
}

// SpaceText says how much space a path needs, and how much is free.
func SpaceText(path string, bytes int64) string {
	text := fmt.Sprintf("%s needs about %d bytes of disk space", path, bytes)
	if free, known := platform.FreeSpace(path); known {
		text += fmt.Sprintf(", and %d are free", free)
	}
	return text
}
