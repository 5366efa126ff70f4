package log

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

func (b *boot) path(name string) string { return filepath.Join(b.c.Dir, name) }

// cut removes the torn tail: everything from cutFrom on, and the generations without a valid
// group. The bytes are first copied to quarantine and synced.
func (b *boot) cut() error {
	for _, g := range b.chain.hollow {
		if err := b.cutSegments(g, 0, 0); err != nil {
			return err
		}
		if err := b.files.removeAll(g.path); err != nil {
			return err
		}
		b.rec.Dropped++
	}
	if b.rec.Dropped > 0 {
		if err := b.files.syncDir(b.c.Dir); err != nil {
			return err
		}
	}
	if w := b.cutFrom; w != nil {
		if err := b.cutSegments(w.gen, w.seg, int64(w.pos)); err != nil {
			return err
		}
		return b.files.syncDir(w.gen.path)
	}
	return nil
}

// cutSegments cuts g from byte offset of segment number from to its end. It works backwards, so a
// crash leaves a shorter part of the same tail.
func (b *boot) cutSegments(g *generation, from int, offset int64) error {
	for i := len(g.segments) - 1; i >= from; i-- {
		at := int64(0)
		if i == from {
			at = offset
		}
		if err := b.cutSegment(g, g.segments[i], at); err != nil {
			return err
		}
	}
	return nil
}

// cutSegment truncates a file at offset, or removes it if offset is 0. The quarantine file is
// named after the position, so a repair that a crash interrupted can be repeated.
func (b *boot) cutSegment(g *generation, s segment, offset int64) error {
	if n := s.size - offset; n > 0 {
		name := filepath.Join(b.c.Quarantine, fmt.Sprintf("log-%d-%d-%d", g.number, s.index, offset))
		if err := b.keep(s.path, offset, name); err != nil {
			return fmt.Errorf("set aside %s from byte %d: %w", s.path, offset, err)
		}
		b.rec.Cut += n
		b.rec.CutFile = name // cutting goes backwards, so the earliest part is set last
	}
	if offset > 0 {
		return b.files.truncate(s.path, offset)
	}
	return b.files.removeAll(s.path)
}

// keep durably copies path, from offset on, to a new file.
func (b *boot) keep(path string, offset int64, to string) error {
	if err := b.files.mkdirAll(b.c.Quarantine); err != nil {
		return err
	}
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	if _, err := from.Seek(offset, io.SeekStart); err != nil {
		return err
	}
	return b.files.replace(to, from)
}
