package raftlog

import (
	"encoding/binary"
	"path/filepath"

	"queend"
	"queend/internal/disk/datadir"
)

// Base is the committed entry after which the log begins.
type Base struct {
	Index, Term uint64
	LSN         queend.LSN // the last LSN in the entries through Index
	Config      []byte     // the members at Index; opaque to this package, and never modified
}

// storedBase is the contents of the base file. Its body (see smallfile.go), little endian:
//
//	0           8          16        24             32
//	| index u64 | term u64 | lsn u64 | position u64 | config |
//
// position is the record that holds the base entry, or the record that Create wrote. Replay begins
// after it. The base entry is committed, so no later record replaces it: the records after position
// hold exactly the history of the entries after Index. All earlier records are compacted or
// superseded, whatever their index, and it does not matter which of them are still on disk.
type storedBase struct {
	Base
	position position
}

const (
	baseName  = "base"
	baseMagic = "\xb7qrb"
	baseBytes = 32
)

func readBase(dir string) (storedBase, error) {
	return readFile(filepath.Join(dir, baseName), decodeBase)
}

func writeBase(dir string, b storedBase) error {
	return datadir.WriteFile(filepath.Join(dir, baseName), b.encode())
}

func (b storedBase) encode() []byte {
	var body []byte
	for _, n := range []uint64{b.Index, b.Term, uint64(b.LSN), uint64(b.position)} {
		body = binary.LittleEndian.AppendUint64(body, n)
	}
	return frame(baseMagic, append(body, b.Config...))
}

func decodeBase(data []byte) (storedBase, error) {
	body, err := unframe(baseMagic, data, baseBytes)
	if err != nil {
		return storedBase{}, err
	}
	return storedBase{
		Base: Base{
			Index:  binary.LittleEndian.Uint64(body),
			Term:   binary.LittleEndian.Uint64(body[8:]),
			LSN:    queend.LSN(binary.LittleEndian.Uint64(body[16:])),
			Config: append([]byte(nil), body[baseBytes:]...),
		},
		position: position(binary.LittleEndian.Uint64(body[24:])),
	}, nil
}
