package peers

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"queend/bench/internal/load"
)

const (
	tokenIssuer   = "https://issuer.example"
	tokenAudience = "queend"
	accessTime    = 24 * time.Hour // how long tokens and certificates are valid
)

// access holds the keys, tokens and certificate of one broker, which are generated for it. The
// zero value stands for a broker without TLS and tokens.
type access struct {
	env     []string    // the broker's settings
	tls     *tls.Config // the clients' settings
	admin   string      // token for setting up and reading back
	workers *tokenRing  // tokens for producers and consumers
}

// newAccess generates what the load needs, and writes the broker's part of it into dir.
func newAccess(dir string, s load.Shape) (*access, error) {
	a := &access{}
	if s.TLS {
		if err := a.addCertificate(dir); err != nil {
			return nil, fmt.Errorf("generating a certificate: %w", err)
		}
	}
	if s.Tokens {
		if err := a.addTokens(dir, max(1, s.Connections+s.Consumers)); err != nil {
			return nil, fmt.Errorf("generating tokens: %w", err)
		}
	}
	return a, nil
}

// addCertificate generates a self-signed certificate for the loopback address.
func (a *access) addCertificate(dir string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(accessTime),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	certificate, err := x509.ParseCertificate(signed)
	if err != nil {
		return err
	}
	a.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	a.tls.RootCAs.AddCert(certificate)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := a.addFile(dir, "QUEEN_TLS_CERT", "CERTIFICATE", signed); err != nil {
		return err
	}
	return a.addFile(dir, "QUEEN_TLS_KEY", "PRIVATE KEY", private)
}

// addTokens generates an RSA key, and signs a token for each of n workers and one for the
// administrator.
func (a *access) addTokens(dir string, n int) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	if a.admin, err = signToken(key, "bench", "admin"); err != nil {
		return err
	}
	a.workers = &tokenRing{tokens: make([]string, n)}
	for i := range n {
		if a.workers.tokens[i], err = signToken(key, fmt.Sprintf("worker-%d", i), "read-write"); err != nil {
			return err
		}
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return err
	}
	a.env = append(a.env, "JWT_ENABLED=true", "JWT_ALGORITHM=RS256", "JWT_ISSUER="+tokenIssuer, "JWT_AUDIENCE="+tokenAudience)
	return a.addFile(dir, "JWT_PUBLIC_KEY_FILE", "PUBLIC KEY", public)
}

// addFile writes a PEM file and names it in a variable of the broker.
func (a *access) addFile(dir, variable, kind string, der []byte) error {
	path, err := filepath.Abs(filepath.Join(dir, variable+".pem"))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	a.env = append(a.env, variable+"="+path)
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}

// signToken returns an RS256 token.
func signToken(key *rsa.PrivateKey, subject, role string) (string, error) {
	encode := base64.RawURLEncoding.EncodeToString
	now := time.Now()
	claims := fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":%q,"role":%q,"iat":%d,"exp":%d}`,
		tokenIssuer, tokenAudience, subject, role, now.Unix(), now.Add(accessTime).Unix())
	text := encode([]byte(`{"alg":"RS256","typ":"JWT"}`)) + "." + encode(claims)
	sum := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])
	return text + "." + encode(signature), err
}

// tokenRing hands out tokens in turn, so that the connections of a round have different ones.
type tokenRing struct {
	tokens []string
	used   atomic.Uint64
}

// next returns a token, or an empty one if r is nil.
func (r *tokenRing) next() string {
	if r == nil {
		return ""
	}
	return r.tokens[r.used.Add(1)%uint64(len(r.tokens))]
}
