package move

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"strings"

	"queend/internal/program/cli/command"
	"queend/internal/program/exit"
	"queend/segment"
)

// checkSegments verifies the segment files in a backup, and returns the exit code. The checksums of the backup do not
// show damage that a running broker had before it sent a file, but a restore stops at it.
func checkSegments(cmd *command.Command, path string) int {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		cmd.Note("the blocks within the segment files were not checked, because that needs a regular file")
		return exit.OK
	}
	switch name, err := verifySegments(path); {
	case errors.Is(err, segment.ErrDamaged):
		cmd.Note("%s was damaged in the broker, so a restore may refuse this backup; keep the older ones: %v", name, err)
		return exit.Damaged
	case err != nil:
		cmd.Note("the segment files could not be checked: %v", err)
		return exit.Failure
	}
	return exit.OK
}

// verifySegments returns the first segment file that fails.
func verifySegments(path string) (name string, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // only read from
	for archive := tar.NewReader(f); ; {
		head, err := archive.Next()
		if err == io.EOF {
			return "", nil
		} else if err != nil {
			return "", err
		}
		if !strings.HasSuffix(head.Name, ".seg") {
			continue
		}
		at, err := f.Seek(0, io.SeekCurrent)
		if err != nil {
			return "", err
		}
		r, err := segment.NewReader(io.NewSectionReader(f, at, head.Size), head.Size)
		if err == nil {
			err = r.Verify()
		}
		if err != nil {
			return head.Name, err
		}
	}
}
