package backup

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"strings"
)

// Keepable reports whether a file is immutable, so that it can be reused when a backup
// is resumed.
func Keepable(name string) bool {
	return strings.HasPrefix(name, "segments/") || strings.HasPrefix(name, "cold/")
}

// Part is a complete file inside an interrupted backup.
type Part struct {
	Name   string
	SHA256 string
	*io.SectionReader
}

// Parts returns the complete, keepable files in f, which holds a backup that may be
// truncated at any byte. The parts read from f.
func Parts(f *os.File) ([]Part, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	var parts []Part
	for t := tar.NewReader(f); ; {
		h, err := t.Next()
		if err != nil {
			return parts, readError(err)
		}
		at, err := f.Seek(0, io.SeekCurrent)
		if err != nil {
			return nil, err
		}
		sum := sha256.New()
		if n, err := io.Copy(sum, t); err != nil || n != h.Size {
			return parts, readError(err)
		}
		if Keepable(h.Name) {
			parts = append(parts, Part{h.Name, hex.EncodeToString(sum.Sum(nil)), io.NewSectionReader(f, at, h.Size)})
		}
	}
}

// readError returns err if the file could not be read, and nil if its contents
// merely end.
func readError(err error) error {
	if _, ok := errors.AsType[*os.PathError](err); ok {
		return err
	}
	return nil
}

// WriteParts writes parts so that Parts finds them again.
func WriteParts(w io.Writer, parts []Part) error {
	t := tar.NewWriter(w)
	for i := range parts {
		p := &parts[i]
		if err := t.WriteHeader(&tar.Header{Name: p.Name, Size: p.Size(), Mode: 0o600, Typeflag: tar.TypeReg}); err != nil {
			return err
		}
		if _, err := io.Copy(t, io.NewSectionReader(p, 0, p.Size())); err != nil {
			return err
		}
	}
	return t.Close()
}
