package peer

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"gotest.tools/v3/assert"
)

func TestEntriesArriveInOrderAndStayValid(t *testing.T) {
	a, b := startPair(t, patientTiming)
	sizes := []int{0, 1, 100, tlsRecordBytes, writeChunk + 1, 100, maxKeptBuffer + 1, 100, 100}
	data := func(i int) []byte { return bytes.Repeat([]byte{byte(i + 1)}, sizes[i]) }
	for i := range sizes {
		a.Send(b.address, message(raftpb.MsgApp, uint64(i), data(i)))
	}
	var got []*raftpb.Message
	for range sizes {
		got = append(got, next(t, b.steps))
	}
	for i, m := range got {
		assert.Equal(t, m.GetIndex(), uint64(i))
		assert.Assert(t, bytes.Equal(m.Entries[0].Data, data(i)), "entry %d", i)
	}
}

func TestStalledEntriesOverflowWithoutBlockingSendOrControl(t *testing.T) {
	a, b := startPair(t, patientTiming)
	// Nobody takes b's steps, so the entries stream stalls.
	entry := message(raftpb.MsgApp, 1, make([]byte, 1<<20))
	for range 3 * maxQueuedEntriesBytes >> 20 {
		a.Send(b.address, entry)
	}
	q := a.linkTo(2, b.address, KindEntries).queue
	q.mu.Lock()
	queued := q.bytes
	q.mu.Unlock()
	assert.Assert(t, queued < maxQueuedEntriesBytes+2<<20, "%d bytes are queued", queued)

	a.SendReport(2, b.address, []byte("alive"))
	assert.Equal(t, next(t, b.reports), "alive")
	for {
		select {
		case <-b.steps:
		case err := <-a.unreachable:
			assert.ErrorIs(t, err, errQueueFull)
			return
		}
	}
}

func TestQueueIsBoundedInCount(t *testing.T) {
	q := newQueue(KindControl)
	for range maxQueuedFrames + 1 {
		q.add(1, func(frames []byte) ([]byte, error) { return append(frames, 0), nil })
	}
	frames, dropped := q.take(nil)
	assert.Equal(t, len(frames), maxQueuedFrames)
	assert.ErrorIs(t, dropped, errQueueFull)
}

func TestPeerThatStopsReadingIsUnreachable(t *testing.T) {
	timing := patientTiming
	timing.write = quickTiming.silence
	a, b := startPair(t, timing)
	for range 48 {
		a.Send(b.address, message(raftpb.MsgApp, 1, make([]byte, 1<<20)))
	}
	assert.ErrorIs(t, next(t, a.unreachable), os.ErrDeadlineExceeded)
}

func TestUnsendableFramesAreDroppedAndTheStreamGoesOn(t *testing.T) {
	a, b := startPair(t, patientTiming)
	a.SendReport(2, b.address, make([]byte, MaxReport+1))
	assert.ErrorContains(t, next(t, a.unreachable), "exceeds the limit")
	a.Send(b.address, message(raftpb.MsgSnap, 1))
	assert.ErrorContains(t, next(t, a.unreachable), "MsgSnap")
	a.SendReport(2, b.address, make([]byte, MaxReport))
	assert.Equal(t, len(next(t, b.reports)), MaxReport)
	assert.Equal(t, b.admits.Load(), int64(1))
}

func TestInvalidFramesCloseTheStream(t *testing.T) {
	a, b := startPair(t, patientTiming)
	f := func(kind Kind, frames []byte, want string) {
		t.Helper()
		from := Hello{From: 1, Kind: kind}
		assert.ErrorContains(t, deliver(bytes.NewReader(frames), from, 2, b), want)
		conn, err := a.Dial(t.Context(), 2, b.address, kind)
		assert.NilError(t, err)
		_, err = conn.Write(frames)
		assert.NilError(t, err)
		awaitClosed(t, conn)
		assert.Equal(t, len(b.steps)+len(b.reports), 0)
	}
	f(KindControl, header(frameMessage, maxControlMessage+1), "exceeds the limit")
	f(KindControl, header(frameReport, MaxReport+1), "exceeds the limit")
	f(KindControl, header(frameKeepAlive, 1), "exceeds the limit")
	f(KindEntries, header(frameMessage, maxEntriesMessage+1), "exceeds the limit")
	f(KindEntries, header(frameReport, 0), "no frames of type 3")
	f(KindControl, header(0, 0), "no frames of type 0")
	f(KindControl, append(header(frameMessage, 1), 0xff), "decode a Raft message")
	for _, typ := range []raftpb.MessageType{raftpb.MsgHup, raftpb.MsgProp, raftpb.MsgSnap, raftpb.MsgStorageAppendResp, raftpb.MsgApp, -1, 99} {
		f(KindControl, frame(t, message(typ, 1)), "does not carry")
	}
	f(KindEntries, frame(t, message(raftpb.MsgVote, 1)), "does not carry")
	forged, misdirected := message(raftpb.MsgVote, 1), message(raftpb.MsgVote, 1)
	forged.From, misdirected.To = new(uint64(3)), new(uint64(3))
	f(KindControl, frame(t, forged), "does not belong")
	f(KindControl, frame(t, misdirected), "does not belong")
}

func TestRestartedPeerIsReachedAgainAndEachCauseIsLoggedOnce(t *testing.T) {
	a, b := startPair(t, patientTiming)
	a.Send(b.address, message(raftpb.MsgHeartbeat, 1))
	next(t, b.steps)
	assert.NilError(t, b.Close())
	assert.ErrorContains(t, next(t, a.unreachable), "lost")
	for range 4 {
		a.Send(b.address, message(raftpb.MsgHeartbeat, 2))
		assert.ErrorIs(t, next(t, a.unreachable), syscall.ECONNREFUSED)
	}
	assert.Equal(t, a.timesLogged("connection refused"), 1)

	b = startMember(t, Config{ID: 2, Listener: listen(t, b.address)}, patientTiming)
	a.Send(b.address, message(raftpb.MsgVote, 3))
	assert.Equal(t, next(t, b.steps).GetIndex(), uint64(3), "the first new message arrives, and no old one")
	await(t, "the recovery in the log", func() bool { return a.timesLogged("reached a peer again") == 1 })
}

func TestRefusedStreamIsLoggedOnceOnBothSides(t *testing.T) {
	a, b := startPair(t, patientTiming)
	b.refusal.Store(new("member 1 was removed"))
	for range 3 {
		a.SendReport(2, b.address, nil)
		var refused Refused
		assert.Assert(t, errors.As(next(t, a.unreachable), &refused))
		assert.Equal(t, refused.Reason, "member 1 was removed")
	}
	assert.Equal(t, a.timesLogged("was removed"), 1)
	assert.Equal(t, b.timesLogged("was removed"), 1)
	assert.Equal(t, len(b.reports), 0)

	b.refusal.Store(nil)
	a.SendReport(2, b.address, nil)
	await(t, "the recovery in the log", func() bool { return b.timesLogged("refused before") == 1 })
}

func TestBlackHoledStreamsAreReplaced(t *testing.T) {
	for _, typ := range []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgHeartbeat} {
		t.Run(typ.String(), func(t *testing.T) {
			a, b := startPair(t, quickTiming)
			relay := startRelay(t, b.address)
			sendUntilDelivered(t, a, b, relay.address, message(typ, 1))
			relay.epoch.Add(1)
			sendUntilDelivered(t, a, b, relay.address, message(typ, 2))
			assert.ErrorIs(t, next(t, a.unreachable), os.ErrDeadlineExceeded)
			await(t, "the receiver to close the dead stream", func() bool {
				b.Transport.mu.Lock()
				defer b.Transport.mu.Unlock()
				return len(b.inbound) == 1
			})
		})
	}
}

func TestIdleStreamSendsKeepAlives(t *testing.T) {
	a, _ := startPair(t, patientTiming)
	l := listen(t, "127.0.0.1:0")
	defer func() { assert.Check(t, l.Close()) }()
	a.Send(l.Addr().String(), message(raftpb.MsgApp, 1))
	raw, err := l.Accept()
	assert.NilError(t, err)
	defer abort(raw)
	conn := secrets(t, secretA).server(raw)
	_, _, err = readEnvelope(conn)
	assert.NilError(t, err)
	assert.NilError(t, writeReply(conn, replyAdmitted, ""))
	frames := frameReader{r: &silenceReader{conn: conn, limit: patience}, kind: KindEntries}
	for _, want := range []frameType{frameMessage, frameKeepAlive, frameKeepAlive} {
		typ, _, err := frames.next()
		assert.NilError(t, err)
		assert.Equal(t, typ, want)
	}
}

func TestSendFollowsANewAddress(t *testing.T) {
	a, b := startPair(t, patientTiming)
	moved := startMember(t, Config{ID: 2}, patientTiming)
	for _, to := range []*member{b, moved} {
		a.Send(to.address, message(raftpb.MsgHeartbeat, 1))
		next(t, to.steps)
	}
}

func TestForgetClosesStreamsInBothDirections(t *testing.T) {
	a, b := startPair(t, patientTiming)
	a.SendReport(2, b.address, nil)
	b.SendReport(1, a.address, nil)
	next(t, a.reports)
	next(t, b.reports)
	a.Forget(2)
	assert.ErrorContains(t, next(t, b.unreachable), "lost")
	await(t, "the end of a's stream", func() bool {
		b.Transport.mu.Lock()
		defer b.Transport.mu.Unlock()
		return len(b.inbound) == 0
	})
	assert.Equal(t, len(a.unreachable), 0)
}

func TestSendAfterCloseDoesNothing(t *testing.T) {
	a, b := startPair(t, patientTiming)
	assert.NilError(t, a.Close())
	a.Send(b.address, message(raftpb.MsgApp, 1))
	a.SendReport(2, b.address, nil)
	assert.Equal(t, len(a.links), 0)
}

// BenchmarkEntries sends one message at a time and waits for it to arrive.
func BenchmarkEntries(b *testing.B) {
	for name, size := range map[string]int{"256B": 256, "32KiB": 32 << 10, "1MiB": 1 << 20} {
		b.Run(name, func(b *testing.B) {
			from, to := startPair(b, defaultTiming)
			m := message(raftpb.MsgApp, 1, make([]byte, size))
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				from.Send(to.address, m)
				<-to.steps
			}
		})
	}
}
