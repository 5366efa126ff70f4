package log

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

// direct writes the files of a log past the page cache, one file after the other, each
// from its beginning. What is synced at once and read only at a start gains nothing from
// that cache: it pays for finding, filling and writing back pages, and pushes out those of
// segments. A sync is needed all the same, for the cache of the disk.
//
// The disk takes whole blocks only. So the block in which the log ends is written again
// with the next entry, as the page cache would, and is filled up with zeros, which end
// the log (see group.go).
type direct struct {
	mapped []byte
	page   []byte // of mapped; begins with what the file has in its last block
}

const (
	blockBytes = 4 << 10
	// hugePage is in one piece for the disk. From small pages a write of 100 KiB takes
	// as long as through the cache.
	hugePage = 2 << 20
)

// newDirect returns nil when the system has no memory for it.
func newDirect() *direct {
	mapped, err := syscall.Mmap(-1, 0, 2*hugePage, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	skip := -uintptr(unsafe.Pointer(&mapped[0])) % hugePage
	d := &direct{mapped: mapped, page: mapped[skip:][:hugePage]}
	_ = syscall.Madvise(d.page, syscall.MADV_HUGEPAGE) // only a wish
	return d
}

// free gives the memory back. A nil direct has none.
func (d *direct) free() {
	if d != nil {
		_ = syscall.Munmap(d.mapped) // it is mapped
	}
}

// write puts an entry at byte at of f, where the one before ended, and one zero or more
// behind it. It returns where these end.
func (d *direct) write(f *os.File, entry []byte, at int64) (end int64, err error) {
	if at == 0 {
		setFlags(f, syscall.O_DIRECT)
	}
	n := int(at % blockBytes)
	at -= int64(n)
	for ; n+len(entry) >= len(d.page); n, at = 0, at+int64(len(d.page)) {
		entry = entry[copy(d.page[n:], entry):]
		if err := writeBlocks(f, d.page, at); err != nil {
			return 0, err
		}
	}
	n += copy(d.page[n:], entry)
	last := n - n%blockBytes
	blocks := d.page[:last+blockBytes]
	clear(blocks[n:])
	if err := writeBlocks(f, blocks, at); err != nil {
		return 0, err
	}
	copy(d.page, blocks[last:n])
	return at + int64(len(blocks)), nil
}

// writeBlocks goes on through the page cache where the file system wants larger blocks.
func writeBlocks(f *os.File, blocks []byte, at int64) error {
	_, err := f.WriteAt(blocks, at)
	if errors.Is(err, syscall.EINVAL) {
		setFlags(f, 0)
		_, err = f.WriteAt(blocks, at)
	}
	return err
}

// setFlags sets the status flags of a file. A file system that refuses O_DIRECT gets the
// same bytes through the page cache.
func setFlags(f *os.File, flags uintptr) {
	_, _, _ = syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETFL, flags)
}
