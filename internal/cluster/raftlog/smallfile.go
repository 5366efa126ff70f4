package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"

	"queend/internal/disk/datadir"
	"queend/log"
)

// The vote and the base are small files that are replaced atomically. Both have this frame, little
// endian:
//
//	0       4         8         9       12
//	| magic | crc u32 | version | 0 0 0 | body |
//
// crc is the CRC-32C of all that follows it. It covers version, so an unknown version can be told
// from a flipped bit.
const (
	fileVersion     = 1
	fileHeaderBytes = 12
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frame returns the contents of the file that holds body.
func frame(magic string, body []byte) []byte {
	data := append([]byte(magic), 0, 0, 0, 0, fileVersion, 0, 0, 0)
	data = append(data, body...)
	binary.LittleEndian.PutUint32(data[4:], crc32.Checksum(data[8:], castagnoli))
	return data
}

// unframe verifies the contents of a file and returns its body, which has at least minBytes.
func unframe(magic string, data []byte, minBytes int) ([]byte, error) {
	switch {
	case len(data) < fileHeaderBytes || string(data[:4]) != magic:
		return nil, damaged(errors.New("wrong magic number"))
	case crc32.Checksum(data[8:], castagnoli) != binary.LittleEndian.Uint32(data[4:]):
		return nil, damaged(errors.New("checksum does not match"))
	case data[8] != fileVersion:
		return nil, fmt.Errorf("file version %d: %w", data[8], log.ErrVersion)
	case len(data) < fileHeaderBytes+minBytes:
		return nil, damaged(fmt.Errorf("file of %d bytes is too short", len(data)))
	}
	return data[fileHeaderBytes:], nil
}

// readFile reads and decodes a small file. A missing file is damage.
func readFile[T any](path string, decode func([]byte) (T, error)) (v T, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return v, damaged(fmt.Errorf("%s is missing", path))
	}
	if err != nil {
		return v, err
	}
	if v, err = decode(data); err != nil {
		return v, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

// damaged marks err as damage to the data directory.
func damaged(err error) error { return fmt.Errorf("%w: %w", datadir.ErrDamaged, err) }

// fromLog returns an error of package log, marked as damage if that package found damage.
func fromLog(err error) error {
	if errors.Is(err, log.ErrDamaged) {
		return damaged(err)
	}
	return err
}
