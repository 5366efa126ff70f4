package cluster

import (
	"encoding/binary"
	"errors"
	"io"
	"net"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/broker"
	"queend/internal/peer"
	"queend/internal/store"
	"queend/internal/transfer"
)

// On its connection a snapshot is a transfer whose header is Raft's message, and whose trailer is the
// LSN of the state (u64, little endian).

// snapshotRate limits a transfer, in bytes per second, so that it leaves room for commits.
const snapshotRate = 64 << 20

func (n *Node) transferSnapshot(address string, m *raftpb.Message, from *broker.Replica) error {
	header, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	conn, err := n.transport.Dial(n.ctx, m.GetTo(), address, peer.KindSnapshot)
	if err != nil {
		return err
	}
	n.during(conn, func() {
		sink := &snapshotSink{}
		if sink.sender, err = transfer.NewSender(conn, header, snapshotRate); err != nil {
			return
		}
		defer sink.sender.Close()
		if err = from.Snapshot(n.ctx, sink); err == nil {
			err = sink.sender.Finish(binary.LittleEndian.AppendUint64(nil, uint64(sink.lsn)))
		}
	})
	return err
}

// snapshotSink passes the files of a backup to a transfer.
type snapshotSink struct {
	sender *transfer.Sender
	lsn    queend.LSN
}

func (s *snapshotSink) Begin(m store.Moment) error {
	s.lsn = m.LSN
	return nil
}

func (s *snapshotSink) Add(name string, size int64, r io.Reader) error {
	return s.sender.Add(name, size, r)
}

func (n *Node) acceptSnapshot(from peer.Hello, conn net.Conn) {
	r := &snapshotReceiver{core: n.core, from: from}
	if err := transfer.Receive(conn, n.core.dir.Incoming(), r); err != nil {
		n.core.logger.Warn("cluster: a snapshot could not be received", "from", from.From, "error", err)
	}
	if r.receipt != nil {
		r.receipt.end()
	}
}

// snapshotReceiver is a transfer.Receiver.
type snapshotReceiver struct {
	core    *core
	from    peer.Hello
	receipt *snapshotReceipt // nil until the core has agreed
}

func (r *snapshotReceiver) Begin(header []byte) error {
	m := &raftpb.Message{}
	if err := proto.Unmarshal(header, m); err != nil {
		return err
	}
	if m.GetFrom() != r.from.From {
		return errors.New("the snapshot is from another member than its connection")
	}
	receipt, err := r.core.receiveSnapshot(r.from.Address, m)
	if err == nil {
		r.receipt = receipt
	}
	return err
}

func (r *snapshotReceiver) Progress(bytes int64) { r.core.snapshots.bytes.Store(bytes) }

func (r *snapshotReceiver) Finish(trailer []byte) error {
	if len(trailer) != 8 {
		return errors.New("the snapshot does not say where it ends")
	}
	return r.receipt.finish(queend.LSN(binary.LittleEndian.Uint64(trailer)))
}
