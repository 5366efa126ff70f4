package peer

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// connect lets a member with the first credentials dial one with the second.
func connect(t *testing.T, dialer, listener *Credentials) error {
	t.Helper()
	a := startMember(t, Config{ID: 1, Credentials: dialer}, patientTiming)
	b := startMember(t, Config{ID: 2, Credentials: listener}, patientTiming)
	conn, err := a.Dial(t.Context(), 2, b.address, KindJoin)
	if err != nil {
		await(t, "the listener's log", func() bool { return b.timesLogged("QUEEN_RAFT_TOKEN") == 1 })
		assert.Equal(t, b.admits.Load(), int64(0))
		return err
	}
	abort(conn)
	abort(next(t, b.served).conn)
	return nil
}

func TestCL19WrongSecretIsRefusedByEitherSide(t *testing.T) {
	a, b, both := secrets(t, secretA), secrets(t, secretB), secrets(t, secretB+","+secretA)
	assert.ErrorIs(t, connect(t, a, b), ErrCredentials)
	assert.ErrorIs(t, connect(t, both, a), ErrCredentials, "only the listener objects")
	assert.ErrorIs(t, connect(t, a, both), ErrCredentials, "only the dialer objects")
}

func TestCL19CertificateIsWorthlessWithoutItsKey(t *testing.T) {
	forged := secrets(t, secretB+","+secretA)
	certificate := forged.config.Certificates[0]
	certificate.Certificate = secrets(t, secretA).config.Certificates[0].Certificate
	forged.config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil }
	assert.ErrorIs(t, connect(t, forged, secrets(t, secretA)), ErrCredentials)

	certificate = tls.Certificate{}
	assert.ErrorIs(t, connect(t, forged, secrets(t, secretA)), ErrCredentials, "no certificate at all")
}

func TestNeighbouringStepsOfARotationConnect(t *testing.T) {
	steps := []string{secretA, secretA + "," + secretB, secretB + ", " + secretA, strings.ToLower(secretB) + "\n"}
	for i := range len(steps) - 1 {
		before, after := secrets(t, steps[i]), secrets(t, steps[i+1])
		assert.NilError(t, connect(t, before, after))
		assert.NilError(t, connect(t, after, before))
	}
}

func TestBadSecretIsExplainedButNotQuoted(t *testing.T) {
	for _, list := range []string{"", "a1a1a1", secretA + "a1", secretA[:63] + "§", secretA + ",", secretA + "," + secretA + "," + secretA} {
		_, err := FromSecrets(list)
		assert.ErrorContains(t, err, "openssl rand -hex 32")
		assert.Assert(t, !strings.Contains(err.Error(), "a1") && !strings.Contains(err.Error(), "§"), err)
	}
}

type certificateFiles struct {
	cert, key string
	parsed    *x509.Certificate
	private   ed25519.PrivateKey
}

// issue makes a certificate for an IP address, or a CA if issuer is nil.
func issue(t *testing.T, issuer *certificateFiles, ip string) *certificateFiles {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	assert.NilError(t, err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, IsCA: issuer == nil}
	if issuer == nil {
		issuer = &certificateFiles{parsed: template, private: private}
	} else {
		template.IPAddresses = []net.IP{net.ParseIP(ip)}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.parsed, public, issuer.private)
	assert.NilError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	assert.NilError(t, err)
	dir := t.TempDir()
	files := &certificateFiles{cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem"), private: private}
	files.parsed, err = x509.ParseCertificate(der)
	assert.NilError(t, err)
	assert.NilError(t, os.WriteFile(files.cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	assert.NilError(t, os.WriteFile(files.key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
	return files
}

func TestCL19CertificatesMustComeFromTheCAAndNameTheHost(t *testing.T) {
	ca, otherCA := issue(t, nil, ""), issue(t, nil, "")
	load := func(issuer *certificateFiles, ip string) *Credentials {
		files := issue(t, issuer, ip)
		c, err := FromFiles(files.cert, files.key, ca.cert)
		assert.NilError(t, err)
		return c
	}
	good, foreign := load(ca, "127.0.0.1"), load(otherCA, "127.0.0.1")
	assert.NilError(t, connect(t, good, load(ca, "127.0.0.1")))
	assert.ErrorIs(t, connect(t, good, foreign), ErrCredentials)
	assert.ErrorIs(t, connect(t, foreign, good), ErrCredentials)
	assert.ErrorIs(t, connect(t, secrets(t, secretA), good), ErrCredentials)
	assert.ErrorContains(t, connect(t, good, load(ca, "127.0.0.2")), "valid for 127.0.0.2, not 127.0.0.1")

	_, err := FromFiles(ca.cert, otherCA.key, ca.cert)
	assert.ErrorContains(t, err, "does not match")
	_, err = FromFiles(ca.cert, ca.key, ca.key)
	assert.ErrorContains(t, err, "holds no certificate")
	_, err = FromFiles(ca.cert, ca.key, ca.cert+".missing")
	assert.ErrorIs(t, err, os.ErrNotExist)
}

func TestCL19PlainTextIsRejectedAndLoggedOnce(t *testing.T) {
	_, b := startPair(t, patientTiming)
	for range 3 {
		conn, err := net.Dial("tcp", b.address)
		assert.NilError(t, err)
		_, err = io.WriteString(conn, "GET /health HTTP/1.1\r\n\r\n")
		assert.NilError(t, err)
		awaitClosed(t, conn)
	}
	assert.Equal(t, b.timesLogged("does not speak TLS"), 1)
	assert.Equal(t, b.admits.Load(), int64(0))
}

type countingListener struct {
	net.Listener
	open, peak atomic.Int64
}

type countedConn struct {
	net.Conn
	open *atomic.Int64
}

func (l *countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.peak.Store(max(l.peak.Load(), l.open.Add(1)))
	return countedConn{conn, &l.open}, nil
}

func (c countedConn) Close() error {
	c.open.Add(-1)
	return c.Conn.Close()
}

func TestSilentHandshakesAreBoundedAndTimeOut(t *testing.T) {
	l := &countingListener{Listener: listen(t, "127.0.0.1:0")}
	timing := patientTiming
	timing.handshake = quickTiming.silence
	b := startMember(t, Config{ID: 2, Listener: l}, timing)
	var conns []net.Conn
	for range maxHandshakes + 8 {
		conn, err := net.Dial("tcp", b.address)
		assert.NilError(t, err)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		awaitClosed(t, conn)
	}
	assert.Assert(t, l.peak.Load() <= maxHandshakes, "%d handshakes at once", l.peak.Load())
}

func TestDialEndsWithItsContext(t *testing.T) {
	a, _ := startPair(t, patientTiming)
	silent := listen(t, "127.0.0.1:0")
	defer func() { assert.Check(t, silent.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := a.Dial(ctx, 2, silent.Addr().String(), KindForward)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestRefusalTellsTheDialerWhy(t *testing.T) {
	a, b := startPair(t, patientTiming)
	f := func(hello []byte, want string) {
		t.Helper()
		raw, err := net.Dial("tcp", b.address)
		assert.NilError(t, err)
		conn := a.config.Credentials.client(raw, "")
		_, err = conn.Write(hello)
		assert.NilError(t, err)
		_, err = readReply(conn)
		assert.Assert(t, errors.As(err, new(Refused)) && errors.As(err, new(*Refused)), err)
		assert.ErrorContains(t, err, want)
		awaitClosed(t, conn)
	}
	newer := Hello{Kind: KindJoin}.encode()
	newer[len(magic)]++
	f(newer, "version 2 of the peer protocol")
	f(Hello{Kind: KindJoin, To: 3}.encode(), "is 2, not 3")
	f(Hello{Kind: KindJoin, Group: 1}.encode(), "no Raft group 1")
	f(Hello{Kind: 77}.encode(), "kind 77")
	f(Hello{Kind: KindControl}.encode(), "needs a member id")
	f(Hello{Kind: KindJoin, Address: "a\nb:1"}.encode(), "not printable")
	f(envelope(nil), "cannot be 0 bytes long")
	assert.Equal(t, b.admits.Load(), int64(0))

	b.refusal.Store(new("one\n\x1b[2Jtwo" + strings.Repeat("!", 1<<16)))
	f(Hello{Kind: KindJoin}.encode(), "one\uFFFD\uFFFD[2Jtwo!")
	assert.Equal(t, len(b.served), 0)
}

func TestServedConnectionOutlivesServeAndTheTransports(t *testing.T) {
	a, b := startPair(t, patientTiming)
	ctx, cancel := context.WithCancel(t.Context())
	conn, err := a.Dial(ctx, 0, b.address, KindForward)
	cancel()
	assert.NilError(t, err)
	defer abort(conn)
	got := next(t, b.served)
	defer abort(got.conn)
	assert.Equal(t, got.from, Hello{Cluster: testCluster, From: 1, Address: a.address, Kind: KindForward})
	assert.Equal(t, got.conn.(*tls.Conn).ConnectionState().Version, uint16(tls.VersionTLS13))
	awaitReturn(t, "(*Transport).serve")
	assert.NilError(t, errors.Join(a.Close(), b.Close()))

	_, err = io.WriteString(conn, "request")
	assert.NilError(t, err)
	assert.NilError(t, conn.(*tls.Conn).CloseWrite())
	request, err := io.ReadAll(got.conn)
	assert.NilError(t, err)
	assert.Equal(t, string(request), "request")
}

func TestCL20CopyOfAMemberDoesNotReachItself(t *testing.T) {
	a, _ := startPair(t, patientTiming)
	assert.NilError(t, a.ReachesItself(t.Context()))
	clone := startMember(t, Config{ID: 1, Address: a.address}, patientTiming)
	assert.ErrorContains(t, clone.ReachesItself(t.Context()), "another queend process")
	assert.Equal(t, a.admits.Load(), int64(0))
}

func TestCertificateFilesMayBeSavedAsOnWindows(t *testing.T) {
	ca := issue(t, nil, "")
	files := issue(t, ca, "127.0.0.1")
	for _, path := range []string{ca.cert, files.cert, files.key} {
		text, err := os.ReadFile(path)
		assert.NilError(t, err)
		assert.NilError(t, os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o600))
	}
	c, err := FromFiles(files.cert, files.key, ca.cert)
	assert.NilError(t, err)
	assert.NilError(t, connect(t, c, c))

	assert.NilError(t, os.WriteFile(files.key, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte{1}}), 0o600))
	_, err = FromFiles(files.cert, files.key, ca.cert)
	assert.ErrorContains(t, err, "passphrase")
}

func TestCredentialsFitOnlyTheHostAndAuthorityOfTheirCertificate(t *testing.T) {
	ca, other := issue(t, nil, ""), issue(t, nil, "")
	files := issue(t, ca, "127.0.0.1")
	f := func(authority, address string, want bool) {
		t.Helper()
		c, err := FromFiles(files.cert, files.key, authority)
		assert.NilError(t, err)
		assert.Equal(t, c.Fit(address), want)
	}
	f(ca.cert, "127.0.0.1:7401", true)
	f(ca.cert, "127.0.0.2:7401", false)
	f(other.cert, "127.0.0.1:7401", false)
}
