package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// The FORMAT file holds FormatName and a version. A new directory has version 1, and FormatVersion
// is the latest.
const (
	FormatName    = "queend"
	FormatVersion = 2
)

// CheckFormat rejects an unknown format, and broker files without a FORMAT file.
func CheckFormat(path string) error {
	_, err := readFormat(path)
	return err
}

// readFormat returns the version in FORMAT, or 0 for a directory that is new.
func readFormat(path string) (int, error) {
	text, err := os.ReadFile(filepath.Join(path, "FORMAT"))
	if errors.Is(err, os.ErrNotExist) {
		for _, dir := range []string{"wal", "checkpoints", "segments"} {
			empty, err := IsEmpty(filepath.Join(path, dir))
			if err != nil {
				return 0, fmt.Errorf("data directory: %w", err)
			}
			if !empty {
				return 0, fmt.Errorf("%w: %s has no FORMAT file but files in %s", ErrDamaged, path, dir)
			}
		}
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("data directory: %w", err)
	}
	name, number, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	version, err := strconv.Atoi(number)
	if name != FormatName || err != nil || version < 1 {
		return 0, fmt.Errorf("%w: %s: FORMAT does not name a format", ErrDamaged, path)
	}
	if version > FormatVersion {
		return 0, fmt.Errorf("%w: %s: format %d, this program knows up to %d", ErrFormat, path, version, FormatVersion)
	}
	return version, nil
}

// RaiseFormat durably marks the directory as having at least a format version. It must precede the
// first write that needs this version, so that an older program refuses the directory instead of
// reporting damage. It is not safe for concurrent use.
func (d *Dir) RaiseFormat(version int) error {
	if version <= d.format {
		return nil
	}
	if err := WriteFile(filepath.Join(d.Path, "FORMAT"), fmt.Appendf(nil, "%s %d\n", FormatName, version)); err != nil {
		return fmt.Errorf("data directory: mark it as format %d: %w", version, err)
	}
	d.format = version
	return nil
}
