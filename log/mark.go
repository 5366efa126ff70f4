package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"queend"
)

// The clean-shutdown mark is a file of 20 bytes, little endian:
//
//	0       4         8         9       12         20
//	| magic | crc u32 | version | 0 0 0 | last u64 |
//
// crc is the CRC-32C of the rest. last is the last LSN at Close, when all records were synced.
// That remains true, so a stale mark left by a crash is harmless.
const (
	markName    = "clean"
	markMagic   = "\xb7qcl"
	markVersion = 1
	markBytes   = 20
)

// writeMark durably writes the clean-shutdown mark in dir.
func writeMark(f files, dir string, last queend.LSN) error {
	data := append(make([]byte, 0, markBytes), markMagic...)
	data = append(data, 0, 0, 0, 0, markVersion, 0, 0, 0)
	data = binary.LittleEndian.AppendUint64(data, uint64(last))
	binary.LittleEndian.PutUint32(data[4:], crc32.Checksum(data[8:], castagnoli))
	if err := f.replace(filepath.Join(dir, markName), bytes.NewReader(data)); err != nil {
		return fmt.Errorf("clean-shutdown mark: %w", err)
	}
	return nil
}

// readMark reads the mark in dir. clean is false if the mark is missing or invalid.
func readMark(dir string) (last queend.LSN, clean bool, err error) {
	path := filepath.Join(dir, markName)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, fmt.Errorf("clean-shutdown mark: %w", err)
	}
	if info.Size() != markBytes {
		return 0, false, nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, false, fmt.Errorf("clean-shutdown mark: %w", err)
	}
	last, clean, err = ParseMark(data)
	if err != nil {
		return 0, false, fmt.Errorf("%s: %w", path, err)
	}
	return last, clean, nil
}

// ParseMark decodes a clean-shutdown mark and returns the log's last LSN at Close. ok is false if
// data is not a valid mark.
func ParseMark(data []byte) (last queend.LSN, ok bool, err error) {
	if len(data) != markBytes || string(data[:4]) != markMagic ||
		crc32.Checksum(data[8:], castagnoli) != binary.LittleEndian.Uint32(data[4:]) {
		return 0, false, nil
	}
	if data[8] != markVersion {
		return 0, false, fmt.Errorf("version %d: %w", data[8], ErrVersion)
	}
	return queend.LSN(binary.LittleEndian.Uint64(data[12:])), true, nil
}

// removeMark durably removes the mark before new records are appended.
func removeMark(f files, dir string) error {
	path := filepath.Join(dir, markName)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := f.removeAll(path); err != nil {
		return fmt.Errorf("clean-shutdown mark: %w", err)
	}
	return f.syncDir(dir)
}
