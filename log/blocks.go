package log

import (
	"encoding/binary"
	"errors"
	"os"
)

// blockBuffer writes entries with direct I/O, to one file at a time and to each from its start.
//
// Direct I/O writes whole blocks. The last block is therefore padded with zeros, which end the log
// (see group.go), and is rewritten with the next entry, as the page cache would do.
type blockBuffer struct {
	page    []byte // starts with the file's last, partial block
	release func()
}

const blockBytes = 4 << 10

func newBlockBuffer() (*blockBuffer, error) {
	page, release, err := directBuffer()
	if err != nil {
		return nil, err
	}
	return &blockBuffer{page, release}, nil
}

// free releases the memory. b may be nil.
func (b *blockBuffer) free() {
	if b != nil {
		b.release()
	}
}

// write writes the entry of group and at least one zero at byte at of f, which must be the end of
// the previous entry. It returns the end of the padding.
func (b *blockBuffer) write(f *os.File, group []byte, at int64) (end int64, err error) {
	n := int(at % blockBytes)
	at -= int64(n)
	n += binary.PutUvarint(b.page[n:], uint64(len(group)))
	for ; n+len(group) >= len(b.page); n, at = 0, at+int64(len(b.page)) {
		group = group[copy(b.page[n:], group):]
		if err := writeDirect(f, b.page, at); err != nil {
			return 0, err
		}
	}
	n += copy(b.page[n:], group)
	last := n - n%blockBytes
	blocks := b.page[:last+blockBytes]
	clear(blocks[n:])
	if err := writeDirect(f, blocks, at); err != nil {
		return 0, err
	}
	copy(b.page, blocks[last:n])
	return at + int64(len(blocks)), nil
}

// errNoDirect means that the operating system or the file system cannot do direct I/O.
var errNoDirect = errors.New("direct I/O is not supported")
