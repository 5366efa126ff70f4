package api

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api/internal/transport"
)

// mutualTLS returns the settings of both a server and its clients, which verify each other.
var mutualTLS = sync.OnceValue(func() *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{NotAfter: time.Now().AddDate(1, 0, 0), DNSNames: []string{"queue.test"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      pool, ServerName: "queue.test", ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
})

// tappedSocket lies below a client's TLS, so that a test decides how records reach the server.
type tappedSocket struct {
	net.Conn
	held  *bytes.Buffer // gets all writes, unless it is nil
	ended bool          // TLS has read up to the end of the socket
}

func (s *tappedSocket) Write(b []byte) (int, error) {
	if s.held != nil {
		return s.held.Write(b)
	}
	return s.Conn.Write(b)
}

func (s *tappedSocket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.ended = err != nil
	return n, err
}

// tappedConn is a TLS client with access to its socket.
type tappedConn struct {
	*rawConn
	tls    *tls.Conn
	socket *tappedSocket
	keys   bytes.Buffer // the key log
}

func connectTapped(t *testing.T, version uint16) *tappedConn {
	t.Helper()
	h := servedOver(t, mutualTLS())
	c := &tappedConn{socket: &tappedSocket{Conn: h.dial().(*tls.Conn).NetConn()}}
	config := mutualTLS().Clone()
	config.MaxVersion, config.KeyLogWriter = version, &c.keys
	c.tls = tls.Client(c.socket, config)
	assert.NilError(t, c.tls.Handshake())
	c.rawConn = &rawConn{h, c.tls, bufio.NewReader(c.tls)}
	return c
}

func withEachTLSVersion(t *testing.T, test func(t *testing.T, c *tappedConn)) {
	t.Helper()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) { test(t, connectTapped(t, version)) })
	}
}

// seal returns the records of the texts without sending them.
func (c *tappedConn) seal(texts ...string) []byte {
	c.socket.held = &bytes.Buffer{}
	defer func() { c.socket.held = nil }()
	for _, text := range texts {
		c.send(text)
	}
	return c.socket.held.Bytes()
}

func (c *tappedConn) transmit(records []byte) {
	c.h.t.Helper()
	assert.NilError(c.h.t, c.socket.SetDeadline(time.Now().Add(testTimeout)))
	_, err := c.socket.Conn.Write(records)
	assert.NilError(c.h.t, err)
}

func (c *tappedConn) expectCloseNotify() {
	c.h.t.Helper()
	if _, err := c.from.ReadByte(); err != io.EOF || c.socket.ended {
		c.h.t.Errorf("%v; the socket ended without an alert: %v", err, c.socket.ended)
	}
}

func TestRecordsThatTLSHasReadAheadMoveToTheLoop(t *testing.T) {
	withEachTLSVersion(t, func(_ *testing.T, c *tappedConn) {
		c.transmit(c.seal(pushOf("a", 1), pushOf("b", 1)))
		c.expect(201, `"a"`)
		c.expect(201, `"b"`)
		c.h.awaitGoroutineConns(0)
	})
}

func TestAPartialRecordSurvivesEveryMove(t *testing.T) {
	withEachTLSVersion(t, func(_ *testing.T, c *tappedConn) {
		leaves := func(i int) bool { return i%(transport.ReturnStreak+3) == 2 }
		var rest []byte
		next := c.seal(pushOf("a", 1))
		for i := range 6 * transport.ReturnStreak {
			text := pushOf("a", 1)
			if leaves(i + 1) {
				text = request11("GET", "/health", "")
			}
			rest, next = next, c.seal(text)
			cut := 1 + i%7 // within the header of the record, or after it
			c.transmit(append(rest, next[:cut]...))
			next = next[cut:]
			if leaves(i) {
				c.expect(200, `"healthy"`)
			} else {
				c.expect(201, `"a"`)
			}
		}
		c.h.awaitGoroutineConns(0)
	})
}

func TestARequestThatArrivesWithCloseNotifyIsAnswered(t *testing.T) {
	withEachTLSVersion(t, func(t *testing.T, c *tappedConn) {
		c.moveToLoop()
		c.socket.held = bytes.NewBuffer(c.seal(pushOf("last", 1)))
		assert.NilError(t, c.tls.CloseWrite())
		c.transmit(c.socket.held.Bytes())
		c.expect(201, `"last"`)
		c.expectCloseNotify()
	})
}

func TestTheLoopEndsTLSWithCloseNotifyAndFreesTheSlot(t *testing.T) {
	withEachTLSVersion(t, func(t *testing.T, c *tappedConn) {
		slots := c.h.server.core.Slots
		c.moveToLoop()
		taken := int64(0)
		for slots.Take() {
			taken++
		}
		assert.Equal(t, taken, slots.Limit-1)
		assert.Assert(t, c.h.dial().(*tls.Conn).Handshake() != nil, "a connection above the limit is accepted")
		assert.NilError(t, c.h.shutdown())
		c.expectCloseNotify()
		assert.Assert(t, slots.Take())
		assert.Assert(t, !slots.Take())
	})
}

func TestADamagedRecordEndsTheConnectionWithAnAlert(t *testing.T) {
	withEachTLSVersion(t, func(t *testing.T, c *tappedConn) {
		c.moveToLoop()
		record := c.seal(pushOf("damaged", 1))
		record[len(record)-1]++
		c.transmit(record)
		_, err := c.from.ReadByte()
		assert.ErrorContains(t, err, "bad record MAC")
		_, err = io.ReadAll(c.socket)
		assert.NilError(t, err)
	})
}

func TestAClientWithoutARequiredCertificateIsRefused(t *testing.T) {
	h := servedOver(t, mutualTLS())
	h.tls = &tls.Config{RootCAs: h.tls.RootCAs, ServerName: h.tls.ServerName}
	_, err := h.connect().from.ReadByte()
	assert.ErrorContains(t, err, "certificate required")
}

// A client of crypto/tls never asks for a key update, so this test makes its records itself (RFC 8446, 5.2 and 7).
func TestTheLoopFollowsAKeyUpdate(t *testing.T) {
	c := connectTapped(t, tls.VersionTLS13)
	if c.tls.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("this processor prefers another cipher")
	}
	c.moveToLoop() // with record 0
	logged := regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)`).FindStringSubmatch(c.keys.String())
	secret, err := hex.DecodeString(logged[1])
	assert.NilError(t, err)
	derive := func(label string, size int) []byte {
		label = "tls13 " + label
		key, err := hkdf.Expand(sha256.New, secret, fmt.Sprintf("\x00%c%c%s\x00", size, len(label), label), size)
		assert.NilError(t, err)
		return key
	}
	const handshake, application = 22, 23
	transmit := func(number, kind byte, text string) {
		block, err := aes.NewCipher(derive("key", 16))
		assert.NilError(t, err)
		gcm, err := cipher.NewGCM(block)
		assert.NilError(t, err)
		nonce := derive("iv", 12)
		nonce[11] ^= number
		head := binary.BigEndian.AppendUint16([]byte{application, 3, 3}, uint16(len(text)+1+gcm.Overhead()))
		c.transmit(gcm.Seal(bytes.Clone(head), nonce, append([]byte(text), kind), head))
	}
	transmit(1, handshake, "\x18\x00\x00\x01\x01") // KeyUpdate, which asks the server for one too
	secret = derive("traffic upd", sha256.Size)
	transmit(0, application, pushOf("renewed", 1))
	c.expect(201, `"renewed"`)
	c.h.awaitGoroutineConns(0)
}

func TestABrowserMayUseAnyNameOverTLS(t *testing.T) {
	onBothPathsOver(t, mutualTLS(), asItIs, func(_ *testing.T, _ *testServer, c *rawConn) {
		c.browse(popLine, "other.test", "Sec-Fetch-Site: same-origin", "")
	})
}

// Each response is so small that TLS accepts all of it, also the one that the socket has no room for.
func TestResponsesThatFillTheSocketArriveWhole(t *testing.T) {
	h := servedOver(t, mutualTLS())
	value := `"` + strings.Repeat("x", 60<<10) + `"`
	c := h.fast()
	c.send(request11("PUT", "/api/v1/kv/n/k", `{"forever":true,"value":`+value+`}`))
	c.expect(200)
	assert.NilError(t, c.conn.Close())
	c, other := h.connect(), h.connect()
	other.send(pushOf("other", 1))
	other.expect(201)
	c.moveToLoop()
	const n = 200
	for range n {
		c.send(request11("GET", "/api/v1/kv/n/k", ""))
		for range 2 { // the loop has then ended the batch of that request
			other.send(pushOf("other", 1))
			other.expect(201)
		}
	}
	for range n {
		c.expect(200, value)
	}
}
