package peer

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"queend/internal/textfile"
)

// ErrCredentials is wrapped by the error of a connection on which either side did not accept
// the other's certificate.
var ErrCredentials = errors.New("the members do not accept each other's credentials: " +
	"give all of them the same QUEEN_RAFT_TOKEN, or certificates of one CA that name their hosts and allow both server and client authentication")

const (
	secretBytes = 32
	// keyPurpose is the HKDF context. Changing it changes every key, and splits a running cluster.
	keyPurpose    = "queend peer ed25519 key 1"
	howToGenerate = "use the secret of the other members, and separate two by a comma; for a new cluster, make one with `openssl rand -hex 32`"
)

// Credentials prove that this process is a member, and recognize the other members.
type Credentials struct {
	config *tls.Config // for both ends of a connection
}

// FromSecrets derives a key pair from each of one or two comma-separated secrets of 64 hex
// digits. The first key is presented and both are accepted. Three rolling restarts therefore
// replace a secret: with "old,new", with "new,old" and with "new". Errors never quote a secret.
func FromSecrets(list string) (*Credentials, error) {
	secrets := strings.Split(list, ",")
	if len(secrets) > 2 {
		return nil, fmt.Errorf("found %d comma-separated secrets, but at most two are allowed: %s", len(secrets), howToGenerate)
	}
	var keys []ed25519.PrivateKey
	for i, text := range secrets {
		secret, err := hex.DecodeString(strings.TrimSpace(text))
		if err != nil || len(secret) != secretBytes { // err would quote a character
			return nil, fmt.Errorf("%s is not 64 hex digits: %s", [...]string{"the secret", "the second secret"}[i], howToGenerate)
		}
		seed, err := hkdf.Key(sha256.New, secret, nil, keyPurpose, ed25519.SeedSize)
		if err != nil {
			return nil, fmt.Errorf("derive a key: %w", err)
		}
		keys = append(keys, ed25519.NewKeyFromSeed(seed))
	}

	// The certificate only carries the public key. Nobody checks its names or dates, so a wrong
	// clock cannot split the cluster.
	template := &x509.Certificate{NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, keys[0].Public(), keys[0])
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	config := newTLSConfig(tls.Certificate{Certificate: [][]byte{der}, PrivateKey: keys[0]})
	// VerifyConnection replaces the verification of chains. TLS still makes the peer prove that
	// it has the private key of its certificate.
	config.ClientAuth, config.InsecureSkipVerify = tls.RequireAnyClientCert, true
	config.VerifyConnection = func(s tls.ConnectionState) error {
		for _, key := range keys {
			if len(s.PeerCertificates) > 0 && key.Public().(ed25519.PublicKey).Equal(s.PeerCertificates[0].PublicKey) {
				return nil
			}
		}
		return errors.New("the peer's key is not derived from a secret of this member")
	}
	return &Credentials{config}, nil
}

// FromFiles reads a certificate, its key and the accepted CAs from PEM files. The certificate
// must be valid for both server and client authentication, and must name the host of the
// member's address, which the dialer checks.
func FromFiles(certFile, keyFile, caFile string) (*Credentials, error) {
	certificate, err := textfile.LoadKeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("load the certificate %s with the key %s: %w", certFile, keyFile, err)
	}
	authorities, err := textfile.ReadPEM(caFile)
	if err != nil {
		return nil, fmt.Errorf("load the CA certificate: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(authorities) {
		return nil, fmt.Errorf("the CA file %s holds no certificate in PEM format", caFile)
	}
	config := newTLSConfig(certificate)
	config.ClientAuth, config.ClientCAs, config.RootCAs = tls.RequireAndVerifyClientCert, pool, pool
	return &Credentials{config}, nil
}

func newTLSConfig(certificate tls.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{certificate},
		// Without this callback, a dialer withholds a certificate whose CA the peer does not
		// list, and the peer's error would not say what is wrong with it.
		GetClientCertificate:        func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil },
		SessionTicketsDisabled:      true, // every connection proves its key
		DynamicRecordSizingDisabled: true, // small first records help only browsers
	}
}

// Fit reports whether a member at address accepts its own certificate, now or once that has become valid.
func (c *Credentials) Fit(address string) bool {
	if c.config.RootCAs == nil {
		return true // a secret fits every address
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	chain, err := x509.ParseCertificates(bytes.Join(c.config.Certificates[0].Certificate, nil))
	if err != nil {
		return false
	}
	options := x509.VerifyOptions{DNSName: host, Roots: c.config.RootCAs, Intermediates: x509.NewCertPool()}
	if time.Now().Before(chain[0].NotBefore) {
		options.CurrentTime = chain[0].NotBefore
	}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := chain[0].Verify(options); err != nil {
			return false
		}
	}
	return true
}

func (c *Credentials) server(conn net.Conn) *tls.Conn { return tls.Server(conn, c.config) }

func (c *Credentials) client(conn net.Conn, host string) *tls.Conn {
	config := c.config.Clone()
	config.ServerName = host
	return tls.Client(conn, config)
}

// explainHandshake tells a failed authentication from a failed network and from another protocol.
func explainHandshake(err error) error {
	var network *net.OpError
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return errors.New("the other side does not speak TLS: check that members use the peer port and clients the HTTP port")
	case !isAlert(err) && (errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)):
		return fmt.Errorf("TLS handshake: %w", err)
	}
	return fmt.Errorf("%w (%s)", ErrCredentials, Printable(err.Error()))
}

// isAlert reports whether err is a TLS alert from the peer. Package tls exports no type for it.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}
