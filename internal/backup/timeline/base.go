package timeline

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strings"

	"queend"
	"queend/internal/disk/objstore"
)

const (
	baseFolder = "base/"
	partFolder = "file/"

	// PartBytes is the size of each part of a file but the last. It bounds the memory of an upload.
	PartBytes = 8 << 20
	// maxManifestBytes is enough for about 20 TB of files.
	maxManifestBytes = 256 << 20
)

// Base is the manifest of a base: the files of a single node's data directory, as of one record.
//
// A base names only parts that the previous base names, and parts with its own number. A part that a base has
// left out is therefore never needed by a later one, however late its deletion arrives (OS16).
type Base struct {
	Version  int       `json:"version"`
	Timeline queend.ID `json:"timeline"`
	Number   uint64    `json:"number"` // one more than that of the previous base

	LSN   queend.LSN `json:"lsn"`   // of its last record
	Time  int64      `json:"time"`  // the wall time of that record, in microseconds
	Began int64      `json:"began"` // the steady time at which it was made
	Since queend.LSN `json:"since"` // see Header
	Log   queend.LSN `json:"log"`   // the key of a log object that does not begin after its last record

	Bytes int64  `json:"bytes"` // of all files
	Files []File `json:"files"`
}

// File is a file of a base.
type File struct {
	Name  string `json:"name"` // its slash-separated path in the data directory
	Parts []Part `json:"parts"`
}

// Part is the name of an object that holds a part of a file.
type Part string

// Sum returns the hash by which parts are known.
func Sum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// Sum returns the Sum of the part's bytes.
func (p Part) Sum() string {
	_, sum, _ := strings.Cut(string(p), "-")
	return sum
}

// Parts returns the set of the parts that a base names.
func (b *Base) Parts() map[Part]bool {
	parts := map[Part]bool{}
	for _, f := range b.Files {
		for _, p := range f.Parts {
			parts[p] = true
		}
	}
	return parts
}

func baseName(number uint64) string { return baseFolder + padded(number) }

// Bases returns the numbers of the bases, ascending.
func (t Timeline) Bases(ctx context.Context) (numbers []uint64, err error) {
	err = t.list(ctx, baseFolder, 0, func(n uint64, _ objstore.Entry) bool {
		numbers = append(numbers, n)
		return true
	})
	return numbers, err
}

// CreateBase stores a manifest, or fails with objstore.ErrExists.
func (t Timeline) CreateBase(ctx context.Context, b Base) error {
	b.Version, b.Timeline = version, t.ID
	data, err := seal(b)
	if err != nil {
		return err
	}
	if len(data) > maxManifestBytes {
		return fmt.Errorf("the manifest of the base would have %d bytes, and may have %d", len(data), maxManifestBytes)
	}
	return t.Store.Create(ctx, t.key(baseName(b.Number)), data)
}

// ReadBase reads a manifest.
func (t Timeline) ReadBase(ctx context.Context, number uint64) (b Base, err error) {
	err = t.read(ctx, baseName(number), maxManifestBytes, func(data []byte) (err error) {
		b, err = t.decodeBase(data, number)
		return err
	})
	return b, err
}

func (t Timeline) decodeBase(data []byte, number uint64) (b Base, err error) {
	err = unseal(data, &b)
	switch {
	case b.Version > version: // its members may have other types
		return Base{}, laterVersion(b.Version)
	case err != nil:
		return Base{}, err
	case b.Timeline != t.ID || b.Number != number:
		return Base{}, fmt.Errorf("%w: it is base %d of timeline %s", ErrDamaged, b.Number, b.Timeline)
	}
	for _, f := range b.Files {
		if !filepath.IsLocal(filepath.FromSlash(f.Name)) {
			return Base{}, fmt.Errorf("%w: it has %q, which is no file of a data directory", ErrDamaged, f.Name)
		}
		for _, p := range f.Parts {
			if strings.Trim(string(p), "0123456789abcdef-") != "" {
				return Base{}, fmt.Errorf("%w: it has %q, which is no part of a file", ErrDamaged, p)
			}
		}
	}
	return b, nil
}

// DeleteBase deletes a manifest.
func (t Timeline) DeleteBase(ctx context.Context, number uint64) error {
	return t.Store.Delete(ctx, t.key(baseName(number)))
}

// Parts passes each part to visit, by the ascending number of its first base, until it returns false.
func (t Timeline) Parts(ctx context.Context, visit func(p Part, base uint64) bool) error {
	return t.list(ctx, partFolder, 0, func(n uint64, e objstore.Entry) bool { return visit(Part(e.Name), n) })
}

// ReadableParts is Parts without those that are archived or empty.
func (t Timeline) ReadableParts(ctx context.Context, visit func(p Part, base uint64)) error {
	return t.list(ctx, partFolder, 0, func(n uint64, e objstore.Entry) bool {
		if !e.Archived && e.Size > 0 {
			visit(Part(e.Name), n)
		}
		return true
	})
}

// NewPart names the bytes with a Sum as a part that a base is the first to use.
func NewPart(base uint64, sum string) Part { return Part(padded(base) + "-" + sum) }

// PutPart stores the bytes of a part.
func (t Timeline) PutPart(ctx context.Context, p Part, data []byte) error {
	return t.Store.Put(ctx, t.key(partFolder+string(p)), data)
}

// ReadPart returns the bytes of a part.
func (t Timeline) ReadPart(ctx context.Context, p Part) (data []byte, err error) {
	err = t.read(ctx, partFolder+string(p), PartBytes, func(read []byte) error {
		if data = read; Sum(read) != p.Sum() {
			return fmt.Errorf("%w: the checksum does not match", ErrDamaged)
		}
		return nil
	})
	return data, err
}

// DeletePart deletes a part.
func (t Timeline) DeletePart(ctx context.Context, p Part) error {
	return t.Store.Delete(ctx, t.key(partFolder+string(p)))
}
