package peer

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"gotest.tools/v3/assert"
)

// scriptedConn delivers fixed bytes and discards what is written.
type scriptedConn struct {
	net.Conn
	script io.Reader
}

func scripted(frames ...[]byte) net.Conn {
	return scriptedConn{script: bytes.NewReader(slices.Concat(frames...))}
}

func (c scriptedConn) Read(p []byte) (int, error)     { return c.script.Read(p) }
func (scriptedConn) Write(p []byte) (int, error)      { return len(p), nil }
func (scriptedConn) Close() error                     { return nil }
func (scriptedConn) SetReadDeadline(time.Time) error  { return nil }
func (scriptedConn) SetWriteDeadline(time.Time) error { return nil }

func transferFrame(typ transferFrameType, payload string) []byte {
	return append(append(binary.LittleEndian.AppendUint32(nil, uint32(len(payload))), byte(typ)), payload...)
}

func describe(typ transferFrameType, name, data string) []byte {
	return transferFrame(typ, string(encodeFile(name, content{size: int64(len(data)), hash: xxhash.Sum64String(data)})))
}

func checksum(data string) []byte {
	return transferFrame(frameChecksum, string(binary.LittleEndian.AppendUint64(nil, xxhash.Sum64String(data))))
}

func file(name, data string) []byte {
	return slices.Concat(describe(frameFile, name, data), transferFrame(frameData, data), checksum(data))
}

var begin, finish = transferFrame(frameBegin, transferMagic+"\x01\x00"), transferFrame(frameFinish, "")

func TestCL13InvalidTransferNeverFinishes(t *testing.T) {
	f := func(want string, frames ...[]byte) {
		t.Helper()
		parent, h := t.TempDir(), &recorder{}
		files{"stage/old": "1"}.writeTo(t, parent)
		assert.ErrorContains(t, Receive(scripted(append(frames, finish)...), filepath.Join(parent, "stage"), h), want)
		assert.Assert(t, !h.finished)
		left := readFiles(t, parent)
		delete(left, "stage/good")
		delete(left, "stage/d/good")
		assert.DeepEqual(t, left, files{"stage/old": "1"})
	}
	for _, name := range []string{"", ".", "..", "../x", "/x", "a/../x", "a//x", "./x", "x/", `a\x`, "x\x00", "x\n", "\xff"} {
		f("not a clean", begin, file(name, "1"))
	}
	f("reserved", begin, file(partialName, "1"))
	f("reserved", begin, file(partialName+"/x", "1"))
	f("frame of type 6 with", begin, file(strings.Repeat("x", maxName+1), "1"))
	f("occurs twice", begin, file("good", "1"), file("good", "2"))
	f("occurs twice", begin, describe(frameKeep, "old", "1"), file("old", "2"))
	f("occurs twice", begin, file("d/good", "1"), file("d", "1"))
	f("both a file and a directory", begin, file("good", "1"), file("good/x", "1"))
	f("not here", begin, describe(frameKeep, "x", ""))
	f("not here", begin, describe(frameKeep, "old", "2"))
	f("checksum does not match", begin, describe(frameFile, "x", "1"), transferFrame(frameData, "2"), checksum("1"))
	f("more data", begin, describe(frameFile, "x", "1"), transferFrame(frameData, "12"), checksum("12"))
	f("unexpected frame", begin, describe(frameFile, "x", "12"), transferFrame(frameData, "1"), checksum("1"))
	f("negative size", begin, transferFrame(frameFile, string(encodeFile("x", content{size: -1}))))
	f("described in 1 bytes", begin, transferFrame(frameFile, "x"))
	f("with 4294967295 bytes", begin, []byte{0xff, 0xff, 0xff, 0xff, byte(frameFinish)})
	f("frame of type 0", begin, transferFrame(0, ""))
	f("unexpected frame", file("x", "1"))
	f("wrong magic number", transferFrame(frameBegin, "HTTP/1"))
	f("version 2", transferFrame(frameBegin, transferMagic+"\x02\x00"))
}

func FuzzReceive(f *testing.F) {
	f.Add(slices.Concat(begin, file("d/a", "data"), transferFrame(frameStillThere, ""), describe(frameKeep, "old", "1"),
		finish))
	f.Add(slices.Concat(begin, file("old/a", "data"), file("../a", "data"), finish))
	f.Fuzz(func(t *testing.T, data []byte) {
		parent, h := t.TempDir(), &recorder{}
		dir := filepath.Join(parent, "stage")
		files{"old": "1"}.writeTo(t, dir)
		err := Receive(scripted(data), dir, h)
		assert.Equal(t, err == nil, h.finished)
		if h.finished {
			assert.Equal(t, readFiles(t, dir).size(), h.progress)
		}
		entries, err := os.ReadDir(parent)
		assert.NilError(t, err)
		assert.Equal(t, len(entries), 1, "something was written outside the directory")
	})
}

func FuzzSender(f *testing.F) {
	f.Add(slices.Concat(describe(frameHave, "a", "1"), transferFrame(frameReady, ""), transferFrame(frameAccepted, "")))
	f.Add(transferFrame(frameFailed, "no\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := send(scripted(data), files{"a": "1"}, 0); err != nil {
			assert.Assert(t, !strings.ContainsAny(err.Error(), "\x00\n\r\x1b"))
		}
	})
}
