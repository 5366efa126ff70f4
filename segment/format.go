// Package segment reads and writes segment files, the immutable, compressed form of messages that
// have been flushed from the log. A file holds many runs, and a run holds consecutive messages of
// one partition. Ids and payloads are compressed separately, so deduplication reads no payloads
// and retention can drop payloads but keep ids. Package index tracks which files are live.
//
// The format is little endian. "uv" is an unsigned varint and "zz" a zigzag signed varint. Every
// crc is a CRC-32C.
//
//	file:    | header | run | run | ... | descriptor | descriptor | ... | trailer |
//	                                    '----------- footer ------------'
//
//	header:  0         8             12         20        24
//	         | magic   | version u32 | file u64 | crc u32 |
//	trailer: 0            8          16         24         32        36        40
//	         | footer u64 | size u64 | runs u64 | file u64 | crc u32 | magic   |
//
// The header has the same layout in every version, so an unknown version can be told from damage.
// footer is the position of the footer and size the length of the file. Each of these two crcs
// covers the fields before it.
//
// A run is a sequence of stripes. A stripe holds up to 1024 messages: an id block with everything
// but the payloads, then payload blocks, which are absent once retention has dropped them:
//
//	run:     | stripe | stripe | ...
//	stripe:  | id block | payload block | payload block | ...
//	block:   | crc u32 | stored bytes |
//
// The stored bytes are a zstd frame, or raw if they are few or compress poorly. The crc covers an
// implicit prefix (partition u64, the stripe's first offset u64, the block's number in the stripe
// u32) and the stored bytes, so a block read from the wrong position fails the check.
//
// An id block stores the n messages of its stripe by column:
//
//	flags        n bytes, see flagEncrypted and following
//	times        n zz, microseconds, as deltas
//	ids          sequences: uv count<<1|step, 16 bytes; each id is the previous + step
//	payload      n uv, lengths in bytes
//	blocks       uv count, then per payload block: uv messages, uv stored<<1|zstd
//	txn          uv, length of each verbatim transaction id
//	packed       16 bytes for each transaction id that is a UUID's text
//	traces       16 bytes for each message that has one
//	producers    uv, length for each message that has one
//	headers      uv, length for each message that has them
//	options        uv TTL<<8|priority for each message that has either; needs data format 5
//	bytes        of the transaction ids, then producers, then headers
//
// The payloads of a stripe form one stream, which is split into blocks between messages. A payload
// over 1 MiB is split every 1 MiB: its first block counts one message and the others none. If all
// payloads are empty, there are no blocks.
//
// A descriptor summarizes a run and locates its stripes:
//
//	| crc u32 | length uv | body | crc u32 | filter | crc u32 | filter | filter | ... |
//	'----------- head -----------'-- of the run ----'-------- of its stripes ---------'
//
//	body:    queue uv, partition uv, first offset uv, messages uv,
//	         earliest time zz, latest minus earliest uv,
//	         offsets without payload uv, first byte of the run uv,
//	         lower id bound: uv length, bytes,
//	         upper id bound: uv bytes shared with the lower, uv length of the rest, bytes,
//	         uv stripes, then per stripe: uv messages, uv stored<<1|zstd of the
//	         id block, uv its raw length if zstd, uv bytes of payload blocks
//
// The first crc covers length and body, and each other crc the filters after it. The filters are
// Bloom filters of transaction ids, sized by their message count (see filterSize). The run's
// filter rules out the whole run. The stripes' filters, present only if there are several stripes,
// select the id blocks to read. Runs and descriptors are in the same order, without gaps.
package segment

import (
	"errors"
	"fmt"
	"hash/crc32"

	"queend"
)

// Version is the format this package writes.
const Version = 1

// Size limits of a message's fields, in bytes. Writer.Add rejects larger values.
const (
	MaxTxnID    = 65535
	MaxProducer = 65535
	MaxHeaders  = 256 << 10
	MaxPayload  = 1 << 30
)

const (
	headMagic  = "queenseg"
	tailMagic  = "qsgt"
	headerSize = 24
	trailSize  = 40
	crcSize    = 4

	// maxBlock bounds the raw size of any block. An id block stays below it because it holds at
	// most 512 KiB or a single message, which the limits above bound.
	maxBlock = 1 << 20
	// maxStripePayload bounds a stripe's payloads, so that a merge that splits a stripe
	// recompresses at most this much plus one message.
	maxStripePayload = 1 << 20
	// maxStripeMessages bounds a stripe of small messages, because reading one message parses the
	// columns of all.
	maxStripeMessages = 1024
	defaultBlock      = 30 << 10
	biggestBlock      = 512 << 10

	// minColumns is the minimum size of a message in an id block: flags, time and payload length.
	// It bounds the decoder's allocation for an untrusted count.
	minColumns = 3
)

// Bits of a message's flags byte. The others are zero.
const (
	flagEncrypted = 1 << iota
	flagTrace
	flagProducer
	flagHeaders
	flagPacked   // the transaction id is the text of a UUID, stored as 16 bytes
	flagVerbatim // the transaction id is stored verbatim
	// With neither flag, the transaction id is the text of the message id.

	flagOptions // it has a priority or a lifetime
	flagsKnown  = 1<<iota - 1
)

var (
	// ErrDamaged is wrapped by every error that reports corrupt data.
	ErrDamaged = errors.New("segment is damaged")
	// ErrVersion is wrapped by NewReader's error for a file of a newer format.
	ErrVersion = errors.New("segment format is newer than this program")
	// ErrMessage is wrapped by errors about a message that cannot be stored.
	ErrMessage = errors.New("message does not fit a segment")
)

// Message is one message of a partition.
type Message struct {
	Offset      queend.Offset
	Time        int64 // microseconds since 1970, broker clock
	ID          queend.ID
	TxnID       []byte
	TraceID     queend.ID // zero: none
	Producer    []byte    // meaningful only with HasProducer
	Headers     []byte    // JSON object, verbatim; nil: none
	Payload     []byte    // verbatim; nil if Gone
	HasProducer bool
	Encrypted   bool
	Gone        bool // retention has dropped the payload
	Priority    uint8
	TTLSeconds  uint32 // its lifetime from Time on; 0: none
}

// Entry locates and summarizes a run. It is all that a caller must keep in memory to read the run.
// Invariant: First <= Last, First <= PayloadFrom <= Last+1.
type Entry struct {
	Queue       queend.QueueID
	Partition   queend.PartitionID
	First, Last queend.Offset // inclusive
	PayloadFrom queend.Offset // lower offsets have no payload
	Pos         uint64        // file position of the descriptor
	Size        uint32        // bytes of the descriptor, without its filters
	Bytes       uint64        // stored bytes of the run, with descriptor and filters
	LastTime    int64         // latest time of its messages, microseconds
	IDs         Range         // bounds of its transaction ids
}

// same reports whether both name the same run.
func (e Entry) same(o Entry) bool {
	return e.Queue == o.Queue && e.Partition == o.Partition && e.First == o.First && e.Last == o.Last
}

// count returns the number of messages.
func (e Entry) count() uint64 { return uint64(e.Last-e.First) + 1 }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Damage describes corrupt bytes in a segment file. It wraps ErrDamaged.
type Damage struct {
	Pos  uint64 // file position
	Text string
}

func (d *Damage) Error() string { return d.Text + ": " + ErrDamaged.Error() }

func (d *Damage) Unwrap() error { return ErrDamaged }

func damagedBlock(p queend.PartitionID, pos uint64, why string) error {
	return &Damage{pos, fmt.Sprintf("run of partition %d: block at byte %d: %s", p, pos, why)}
}

func damagedDescriptor(pos uint64, why string) error {
	return &Damage{pos, fmt.Sprintf("descriptor at byte %d: %s", pos, why)}
}
