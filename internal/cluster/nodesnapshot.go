package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster/peer"
	"queend/internal/engine"
	"queend/internal/store"
)

// On its connection a snapshot is a transfer whose header is Raft's message, and whose trailer is the
// LSN of the state (u64, little endian).

// snapshotRate limits all transfers together, in bytes per second, so that they leave room for commits.
const snapshotRate = 64 << 20

// snapshotPace counts the waits for that limit as rests.
type snapshotPace struct {
	*rate.Limiter
	meters *engine.Meters
}

func (p snapshotPace) WaitN(ctx context.Context, n int) (err error) {
	p.meters.Rest(engine.TaskSnapshotSend, func() { err = p.Limiter.WaitN(ctx, n) })
	return err
}

func (n *Node) transferSnapshot(address string, m *raftpb.Message, from *broker.Replica) error {
	sink := &snapshotSink{node: n, address: address, message: m, close: func() {}}
	defer func() { sink.close() }()
	if err := from.Snapshot(n.ctx, sink); err != nil {
		return err
	}
	return sink.sender.Finish(binary.LittleEndian.AppendUint64(nil, uint64(sink.lsn)))
}

// snapshotSink passes the files of a backup to a transfer, which it begins once their size is known.
type snapshotSink struct {
	node    *Node
	address string
	message *raftpb.Message

	sender *peer.Sender
	lsn    queend.LSN
	close  func()
}

func (s *snapshotSink) Begin(files store.Moment) error {
	n := s.node
	m, err := announce(s.message, files)
	if err != nil {
		return err
	}
	header, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	conn, err := n.transport.Dial(n.ctx, m.GetTo(), s.address, peer.KindSnapshot)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(n.ctx, func() { closeConn(conn) })
	if s.sender, err = peer.NewSender(conn, header, snapshotPace{n.snapshotPace, n.core.meters}); err != nil {
		stop()
		return err
	}
	s.lsn, s.close = files.LSN, func() {
		stop()
		s.sender.Close()
	}
	return nil
}

func (s *snapshotSink) Add(name string, size int64, r io.Reader) error {
	return s.sender.Add(name, size, r)
}

func (n *Node) acceptSnapshot(from peer.Hello, conn net.Conn) {
	r := &incomingSnapshot{core: n.core, from: from}
	var err error
	n.core.meters.Run(engine.TaskSnapshotReceive, func() { err = peer.Receive(conn, n.core.dir.Incoming(), r) })
	if err != nil {
		n.core.logger.Warn("cluster: a snapshot could not be received", "from", from.From, "error", err)
	}
	if r.receipt != nil {
		r.receipt.end(err)
	}
}

// incomingSnapshot is a peer.Receiver.
type incomingSnapshot struct {
	core    *core
	from    peer.Hello
	receipt *snapshotReceipt // nil until the core has agreed
}

func (r *incomingSnapshot) Begin(header []byte) error {
	m := &raftpb.Message{}
	if err := proto.Unmarshal(header, m); err != nil {
		return err
	}
	if m.GetFrom() != r.from.From {
		return errors.New("the snapshot is from another member than its connection")
	}
	receipt, err := r.core.receiveSnapshot(r.from.Address, m)
	if err != nil {
		return err
	}
	r.receipt = receipt
	return receipt.reserve()
}

func (r *incomingSnapshot) Expect(size int64) error { return r.receipt.expect(size) }

func (r *incomingSnapshot) Progress(bytes int64) { r.core.receiver.bytes.Store(bytes) }

func (r *incomingSnapshot) Finish(trailer []byte) error {
	if len(trailer) != 8 {
		return errors.New("the snapshot does not say where it ends")
	}
	return r.receipt.finish(queend.LSN(binary.LittleEndian.Uint64(trailer)))
}
