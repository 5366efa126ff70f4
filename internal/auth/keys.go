package auth

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/MicahParks/jwkset"
)

// Limits of RSA key sizes, in bits. Package rsa rejects smaller keys, and a larger one would make
// every verification slow.
const (
	minModulus = 1024
	maxModulus = 8192
)

// publicKey is a key that verifies signatures.
type publicKey struct {
	id         string
	algorithms []string // that it may be used with
	key        any      // *rsa.PublicKey, *ecdsa.PublicKey or ed25519.PublicKey
}

func (k *publicKey) fits(alg string) bool { return slices.Contains(k.algorithms, alg) }

// checkFits returns an error unless the key can check a token of one of the algorithms.
func (k *publicKey) checkFits(accepted []string) error {
	if !slices.ContainsFunc(accepted, k.fits) {
		return fmt.Errorf("it is a key for %s, which JWT_ALGORITHM does not accept", strings.Join(k.algorithms, ", "))
	}
	return nil
}

// curveAlgorithms are the algorithms of ECDSA by their curves (RFC 7518, 3.4).
var curveAlgorithms = map[string]string{"P-256": "ES256", "P-384": "ES384", "P-521": "ES512"}

// newPublicKey wraps key, or fails if it is not a supported signing key.
func newPublicKey(key any) (*publicKey, error) {
	switch k := key.(type) {
	case *rsa.PublicKey:
		if bits := k.N.BitLen(); bits < minModulus || bits > maxModulus {
			return nil, fmt.Errorf("an RSA key must have %d to %d bits, and this one has %d", minModulus, maxModulus, bits)
		}
		if k.E < 3 || k.E > 1<<31-1 || k.E%2 == 0 || k.N.Bit(0) == 0 {
			return nil, errors.New("its exponent or its modulus is not that of an RSA key")
		}
		return &publicKey{key: k, algorithms: []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}}, nil
	case *ecdsa.PublicKey:
		if alg := curveAlgorithms[k.Params().Name]; alg != "" {
			return &publicKey{key: k, algorithms: []string{alg}}, nil
		}
	case ed25519.PublicKey:
		return &publicKey{key: k, algorithms: []string{"EdDSA"}}, nil
	}
	return nil, errors.New("it is not a key of RSA, Ed25519, P-256, P-384 or P-521")
}

// pemBoundary matches the first or last line of a PEM block, and the white space around it.
var pemBoundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// parsePEM reads a public key, or the key of a certificate.
func parsePEM(text string) (*publicKey, error) {
	// In an environment variable, line breaks are often escaped, replaced by spaces or missing. The
	// decoder needs them only around the boundaries, and skips blanks in between.
	text = strings.NewReplacer(`\n`, "\n", `\r`, "").Replace(text)
	block, _ := pem.Decode([]byte(pemBoundary.ReplaceAllString(text, "\n$1\n")))
	if block == nil && pemBoundary.MatchString(text) {
		return nil, errors.New("its PEM block is cut off or damaged: it needs a BEGIN line, base64 and a matching END line")
	}
	if block == nil {
		return nil, errors.New("it is not PEM, which begins with a line like -----BEGIN PUBLIC KEY-----")
	}
	if key, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
		return newPublicKey(key)
	}
	if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
		return newPublicKey(certificate.PublicKey)
	}
	if key, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
		return newPublicKey(key)
	}
	return nil, fmt.Errorf("its PEM block %q holds neither a public key nor a certificate", block.Type)
}

// droppedKey is a key of a JWKS that is not used, and why.
type droppedKey struct{ id, reason string }

// parseKeys returns the keys of a JWKS (RFC 7517, RFC 8037) that fit the accepted algorithms. A
// malformed key is dropped without affecting the others.
func parseKeys(body []byte, accepted []string) (keys []*publicKey, dropped []droppedKey, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(body, &set); err != nil {
		return nil, nil, fmt.Errorf("the answer is not a JWKS: %w", err)
	}
	if set.Keys == nil {
		return nil, nil, errors.New(`the answer is not a JWKS: it has no "keys"`)
	}
	for _, raw := range set.Keys {
		var members jwkset.JWKMarshal
		var key *publicKey
		err := json.Unmarshal(raw, &members)
		if err == nil {
			key, err = parseKey(members)
		}
		if err == nil {
			err = key.checkFits(accepted)
		}
		if err != nil {
			dropped = append(dropped, droppedKey{members.KID, err.Error()})
			continue
		}
		keys = append(keys, key)
	}
	return keys, dropped, nil
}

func parseKey(m jwkset.JWKMarshal) (*publicKey, error) {
	isForSignatures := slices.Contains(m.KEYOPS, jwkset.KeyOpVerify) || slices.Contains(m.KEYOPS, jwkset.KeyOpSign)
	switch {
	case m.KTY == jwkset.KtyOct:
		return nil, errors.New("it is a secret, and a published secret proves nothing")
	case m.USE != "" && m.USE != jwkset.UseSig:
		return nil, fmt.Errorf(`its use is %q, not "sig"`, m.USE)
	case len(m.KEYOPS) > 0 && !isForSignatures:
		return nil, fmt.Errorf("its key_ops are %q, which are not for signatures", m.KEYOPS)
	}
	// Only the key material is parsed. Certificates and thumbprints add no trust beyond the URL's,
	// and some providers write them in ways that the library rejects.
	bare := jwkset.JWKMarshal{KTY: m.KTY, CRV: m.CRV, X: m.X, Y: m.Y, N: m.N, E: m.E}
	options := jwkset.JWKReadOptions{Validate: jwkset.JWKValidateOptions{SkipAll: true}}
	parsed, err := jwkset.NewJWKFromMarshal(bare, options)
	if err != nil {
		return nil, err
	}
	key, err := newPublicKey(parsed.Key())
	if err != nil {
		return nil, err
	}
	if alg := m.ALG.String(); alg != "" {
		if !key.fits(alg) {
			return nil, fmt.Errorf("its alg is %q, which is not a signature algorithm for such a key", alg)
		}
		key.algorithms = []string{alg}
	}
	key.id = m.KID
	return key, nil
}
