package peer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"gotest.tools/v3/assert"
)

func header(typ frameType, length uint32) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, length), byte(typ))
}

func frame(t testing.TB, m *raftpb.Message) []byte {
	b, err := appendMessage(nil, m, KindEntries)
	assert.NilError(t, err)
	return b
}

func TestAnnouncedLengthAllocatesLittle(t *testing.T) {
	frames := frameReader{r: bytes.NewReader(append(header(frameMessage, maxEntriesMessage), "short"...)), kind: KindEntries}
	_, _, err := frames.next()
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
	assert.Assert(t, cap(frames.payload) <= 2*minReadStep)
}

func TestOnlyDialableAddressesPass(t *testing.T) {
	for _, address := range []string{"queen-1.example.com:7000", "node_1:1", "10.0.0.1:65535", "[::1]:7000", "[fe80::1%eth0]:7000"} {
		assert.NilError(t, CheckAddress(address))
	}
	f := func(want string, addresses ...string) {
		t.Helper()
		for _, address := range addresses {
			assert.ErrorContains(t, CheckAddress(address), want, address)
		}
	}
	f("is not host:port", "", "node", "::1:7000")
	f("is a URL", "https://node:7000")
	f("needs a port", "node:", "node:0", "node:65536", "node:http", "node:+1", "node:7000/")
	f("names no machine", ":7000", "0.0.0.0:7000", "[::]:7000", "[::ffff:0.0.0.0]:7000")
	f("neither a host name", "a b:7000", "user@node:7000", "a\n:7000", "[fe80::1%\n]:7000")
	f("the limit is", strings.Repeat("a", 300)+":7000")
}

func FuzzHello(f *testing.F) {
	f.Add(Hello{Cluster: testCluster, From: 1, To: 2, Address: "node:7000", Kind: KindControl}.encode())
	f.Add(envelope([]byte("\x02no\n")))
	f.Fuzz(func(t *testing.T, data []byte) {
		var refused Refused
		if _, err := readReply(bytes.NewReader(data)); errors.As(err, &refused) {
			assert.Assert(t, !strings.ContainsAny(refused.Reason, "\x00\n\r\x1b"))
		}
		r := bytes.NewReader(data)
		version, body, err := readEnvelope(r)
		if err != nil {
			return
		}
		if hello, err := parseHello(version, body); err == nil {
			assert.DeepEqual(t, hello.encode(), data[:len(data)-r.Len()])
		}
	})
}

// checkingHandler fails the test if it gets something that Handler rules out.
type checkingHandler struct {
	Handler
	t *testing.T
}

func (h checkingHandler) Report(_ Hello, report []byte) { assert.Assert(h.t, len(report) <= MaxReport) }

func (h checkingHandler) Step(from Hello, m *raftpb.Message) {
	assert.Assert(h.t, m.GetFrom() == from.From && m.GetTo() == 2)
	assert.Assert(h.t, !raft.IsLocalMsg(m.GetType()) && m.GetType() != raftpb.MsgSnap && m.GetType() != raftpb.MsgProp)
}

func FuzzFrames(f *testing.F) {
	f.Add(frame(f, message(raftpb.MsgApp, 1, []byte("entry"))))
	f.Add(append(frame(f, message(raftpb.MsgVote, 1)), header(frameKeepAlive, 0)...))
	f.Add(append(header(frameReport, 2), "ok"...))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, kind := range []Kind{KindControl, KindEntries} {
			assert.Assert(t, deliver(bytes.NewReader(data), Hello{From: 1, Kind: kind}, 2, checkingHandler{t: t}) != nil)
		}
	})
}
