// Package peer connects the members of a cluster. Every connection uses TLS 1.3 and
// authenticates both sides (CL19), then starts with a [Hello] that says what it is for.
//
// Raft messages and reports travel on streams. A stream carries frames in one direction, from
// the member that dialed it, so two members have up to four between them: a control stream and
// an entries stream each way. A large entry therefore never delays a heartbeat or a vote.
// Delivery is best effort, which is all that Raft needs. Both ends of a stream send
// keep-alives and close it when the other is silent, because after a network partition TCP
// alone may wait for minutes before it retransmits.
//
// Connections of the other kinds are handed to the caller once they are admitted.
package peer

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
)

// Handler receives what other members send. Its methods are called concurrently, and may call
// any method of the Transport except Close.
type Handler interface {
	// Admit decides whether an authenticated peer may connect. It has to check the cluster id.
	// The text of its error is sent to the dialer.
	Admit(Hello) error
	// Step receives a Raft message on the goroutine of its connection, and may keep it. The
	// message is from from.From and for this member, and is no local message, MsgSnap or MsgProp.
	Step(from Hello, m *raftpb.Message)
	// Report receives what a member gave to SendReport. The bytes are valid only during the call.
	Report(from Hello, report []byte)
	// Serve takes over a connection of KindSnapshot, KindForward or KindJoin. It is a *tls.Conn
	// without a deadline. The handler has to close it, and may keep it after returning.
	Serve(from Hello, conn net.Conn)
	// Unreachable says that messages for a member may have been lost. It is never called from
	// within Send.
	Unreachable(id uint64, err error)
}

// Config is what a Transport needs. All fields are required.
type Config struct {
	ID          uint64
	Address     string           // where other members reach Listener
	Cluster     func() queend.ID // called for every dial, since a joining member learns the id late
	Listener    net.Listener     // plain TCP; the Transport closes it
	Credentials *Credentials
	Handler     Handler
	Log         *slog.Logger
}

// timing holds the intervals of the protocol, so that tests can shorten them.
type timing struct {
	connect   time.Duration // limit for resolving the host and connecting
	handshake time.Duration // limit for TLS, the hello and its reply
	keepAlive time.Duration // interval of keep-alives on a stream
	silence   time.Duration // a stream is closed when nothing has arrived for this long
	write     time.Duration // limit for writing one chunk to a peer that is alive but does not read
}

var defaultTiming = timing{
	connect:   3 * time.Second,
	handshake: 5 * time.Second,
	keepAlive: 500 * time.Millisecond,
	silence:   3 * time.Second,
	write:     10 * time.Second,
}

// Transport is one member's end of all its connections. It is safe for concurrent use.
type Transport struct {
	config   Config
	timing   timing
	instance string // random; tells this Transport from any other, even one with the same ID
	failures failureLog

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup

	mu      sync.Mutex
	links   map[linkKey]*link
	inbound map[net.Conn]uint64 // accepted streams, with the member that dialed them
}

// Start accepts connections on c.Listener until Close.
func Start(c Config) *Transport { return start(c, defaultTiming) }

func start(c Config, timing timing) *Transport {
	t := &Transport{
		config:   c,
		timing:   timing,
		instance: rand.Text(),
		failures: failureLog{log: c.Log},
		links:    map[linkKey]*link{},
		inbound:  map[net.Conn]uint64{},
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.goroutines.Go(t.accept)
	return t
}

// Send queues m for the member m.To at address and does not wait for the network. It encodes m
// later, so the caller must not change m or its entries. The message is dropped if the
// queue is full or the member cannot be reached, which Handler.Unreachable is told.
func (t *Transport) Send(address string, m *raftpb.Message) {
	kind := KindControl
	if m.GetType() == raftpb.MsgApp {
		kind = KindEntries
	}
	if l := t.linkTo(m.GetTo(), address, kind); l != nil {
		l.queue.add(proto.Size(m), func(frames []byte) ([]byte, error) {
			// The receiver would close the stream over a message that fails this check.
			if err := checkMessage(m, kind, t.config.ID, m.GetTo()); err != nil {
				return nil, err
			}
			return appendMessage(frames, m, kind)
		})
	}
}

// SendReport queues a copy of report, which is at most MaxReport bytes long, as Send does a message.
func (t *Transport) SendReport(to uint64, address string, report []byte) {
	if l := t.linkTo(to, address, KindControl); l != nil {
		report := slices.Clone(report)
		l.queue.add(len(report), func(frames []byte) ([]byte, error) { return appendReport(frames, report) })
	}
}

// Forget closes the streams to and from a member and drops what is queued for it. A later Send
// connects again, and so can the member unless Handler.Admit refuses it.
func (t *Transport) Forget(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, l := range t.links {
		if key.to == id {
			l.stop()
			delete(t.links, key)
		}
	}
	for conn, from := range t.inbound {
		if from == id {
			abort(conn)
		}
	}
}

// Close closes the listener, the streams, and the connections for which Handler.Serve has not
// returned yet. It then waits for all calls of the Handler to return.
func (t *Transport) Close() error {
	t.mu.Lock() // so that linkTo starts no goroutine during the wait
	t.cancel()
	t.mu.Unlock()
	err := t.config.Listener.Close()
	t.goroutines.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// abort closes a TCP connection. Closing the TLS connection on top of it instead would first
// write an alert, which can block.
func abort(conn net.Conn) {
	_ = conn.Close() //nolint:errcheck // delivery is best effort, and it may be closed already
}

// Sleep waits for d, or until ctx ends. It reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
