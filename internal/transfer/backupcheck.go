package transfer

import (
	"errors"
	"os"

	"queend/internal/backup/fsck"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// checkSegments verifies the segment files in a backup, and returns the exit code. The checksums of the backup do not
// show damage that a running broker had before it sent a file, but a restore stops at it.
func checkSegments(cmd *command.Command, path string) int {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		cmd.Note("the blocks within the segment files were not checked, because that needs a regular file")
		return exit.OK
	}
	switch name, err := fsck.VerifyBackup(path); {
	case errors.Is(err, fsck.ErrDamagedSegment):
		cmd.Note("%s was damaged in the broker, so a restore may refuse this backup; keep the older ones: %v",
			name, err)
		return exit.Damaged
	case err != nil:
		cmd.Note("the segment files could not be checked: %v", err)
		return exit.Failure
	}
	return exit.OK
}
