package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

func protectionsPath(dir string) string { return filepath.Join(dir, "PROTECTIONS") }

// ReadProtections returns the names of the protective settings that were on at the last start. The file PROTECTIONS
// has one on each line, and is missing if none has ever been on. No backup or snapshot has it.
func ReadProtections(dir string) ([]string, error) {
	text, err := os.ReadFile(protectionsPath(dir))
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

// WriteProtections durably replaces the names. It writes nothing if they are unchanged, because the disk may be full.
func WriteProtections(dir string, names []string) error {
	if recorded, err := ReadProtections(dir); err != nil || slices.Equal(recorded, names) {
		return err
	}
	return WriteFile(protectionsPath(dir), []byte(strings.Join(names, "\n")+"\n"))
}
