package fsck

import (
	"archive/tar"
	"io"
	"os"
	"strings"

	"queend/segment"
)

// ErrDamagedSegment is wrapped by the errors of VerifyBackup that are damage.
var ErrDamagedSegment = segment.ErrDamaged

// VerifyBackup verifies the segment files in a backup file, and names the first that fails.
func VerifyBackup(path string) (name string, err error) {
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
