package peer

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend/log"
)

// The dialer of a stream sends frames, little endian:
//
//	0            4         5         5+length
//	| length u32 | type u8 | payload |
//
// The other side sends only keep-alives, which are single bytes of any value.
const frameHeaderBytes = 5

type frameType uint8

// The numbers are on the wire: add at the end, never reuse.
const (
	frameKeepAlive frameType = iota + 1 // no payload
	frameMessage                        // a raftpb.Message
	frameReport                         // opaque; only on control streams
)

// MaxReport is the largest report, in bytes.
const MaxReport = 4 << 10

const (
	maxControlMessage = 64 << 10
	maxEntriesMessage = log.MaxRecord + 1<<20

	// A larger buffer is released after use, so that one huge entry does not hold memory for good.
	maxKeptBuffer = 4 << 20
	// A buffer grows by its own size or by this much, whichever is more, as the payload arrives.
	minReadStep = 64 << 10
)

// checkFrame returns an error unless a stream of this kind may carry such a frame.
func checkFrame(kind Kind, typ frameType, length int64) error {
	var limit int64
	switch {
	case typ == frameKeepAlive:
	case typ == frameMessage && kind == KindEntries:
		limit = maxEntriesMessage
	case typ == frameMessage:
		limit = maxControlMessage
	case typ == frameReport && kind == KindControl:
		limit = MaxReport
	default:
		return fmt.Errorf("the %s stream has no frames of type %d", kind, typ)
	}
	if length > limit {
		return fmt.Errorf("a frame of type %d on the %s stream exceeds the limit of %d bytes", typ, kind, limit)
	}
	return nil
}

// checkMessage returns an error unless a stream of this kind between these members may carry m.
// Raft trusts its input: a local message from outside would, for example, pass for a disk write.
func checkMessage(m *raftpb.Message, kind Kind, from, to uint64) error {
	var want Kind
	switch m.GetType() {
	case raftpb.MsgApp:
		want = KindEntries
	case raftpb.MsgAppResp, raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp,
		raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp,
		raftpb.MsgTransferLeader, raftpb.MsgTimeoutNow, raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		want = KindControl
	}
	if kind != want {
		return fmt.Errorf("the %s stream does not carry messages of type %s", kind, m.GetType())
	}
	if m.GetFrom() != from || m.GetTo() != to {
		return fmt.Errorf("a message from %d to %d does not belong on the stream from %d to %d", m.GetFrom(), m.GetTo(), from, to)
	}
	return nil
}

func appendHeader(frames []byte, typ frameType, length int) []byte {
	frames = slices.Grow(frames, frameHeaderBytes+length)
	return append(binary.LittleEndian.AppendUint32(frames, uint32(length)), byte(typ))
}

func appendMessage(frames []byte, m *raftpb.Message, kind Kind) ([]byte, error) {
	length := proto.Size(m)
	if err := checkFrame(kind, frameMessage, int64(length)); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(appendHeader(frames, frameMessage, length), m)
}

func appendReport(frames, report []byte) ([]byte, error) {
	if err := checkFrame(KindControl, frameReport, int64(len(report))); err != nil {
		return nil, err
	}
	return append(appendHeader(frames, frameReport, len(report)), report...), nil
}

// frameReader reads the frames of one stream into a buffer that it reuses.
type frameReader struct {
	r       io.Reader
	kind    Kind
	header  [frameHeaderBytes]byte
	payload []byte
}

// next returns a frame whose payload is valid until the next call.
func (f *frameReader) next() (frameType, []byte, error) {
	f.payload = recycle(f.payload)
	if _, err := io.ReadFull(f.r, f.header[:]); err != nil {
		return 0, nil, err
	}
	length, typ := binary.LittleEndian.Uint32(f.header[:]), frameType(f.header[4])
	if err := checkFrame(f.kind, typ, int64(length)); err != nil {
		return 0, nil, err
	}
	for have := 0; have < int(length); have = len(f.payload) {
		step := min(int(length)-have, max(have, minReadStep))
		f.payload = slices.Grow(f.payload, step)[:have+step]
		if _, err := io.ReadFull(f.r, f.payload[have:]); err != nil {
			return 0, nil, err
		}
	}
	return typ, f.payload, nil
}

// recycle empties a buffer for its next use.
func recycle(buffer []byte) []byte {
	if cap(buffer) > maxKeptBuffer {
		return nil
	}
	return buffer[:0]
}

// deliver passes the frames of a stream to h until it fails or ends. self is this member's id.
func deliver(r io.Reader, from Hello, self uint64, h Handler) error {
	frames := frameReader{r: r, kind: from.Kind}
	for {
		typ, payload, err := frames.next()
		if err != nil {
			return err
		}
		switch typ {
		case frameReport:
			h.Report(from, payload)
		case frameMessage:
			// Unmarshal copies the data of each entry, so the handler can keep it.
			m := new(raftpb.Message)
			if err := proto.Unmarshal(payload, m); err != nil {
				return fmt.Errorf("decode a Raft message: %w", err)
			}
			if err := checkMessage(m, from.Kind, from.From, self); err != nil {
				return err
			}
			h.Step(from, m)
		}
	}
}
