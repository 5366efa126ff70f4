package auth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// ecKey returns a private key and its public part as a JWKS has it.
func ecKey(t *testing.T, curve elliptic.Curve) (*ecdsa.PrivateKey, map[string]any) {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	point, err := key.PublicKey.Bytes() // 4, x, y
	if err != nil {
		t.Fatal(err)
	}
	half := 1 + len(point)/2
	return key, map[string]any{"kty": "EC", "kid": "k", "crv": curve.Params().Name, "x": base64url(point[1:half]), "y": base64url(point[half:])}
}

func TestECDSAAndPSSTokensAreAcceptedByPEMAndByJWKS(t *testing.T) {
	check := func(alg string, private, public any, jwk map[string]any) {
		t.Helper()
		token := sign(t, jwt.GetSigningMethod(alg), private, map[string]any{"kid": "k"}, jwt.MapClaims{})
		parts := strings.Split(token, ".")
		forged := parts[0] + "." + base64url([]byte(`{"role":"admin"}`)) + "." + parts[2]
		for _, setting := range []string{alg, "auto"} {
			for _, v := range []*Verifier{verifier(t, Config{Algorithm: setting, PublicKey: pemOf(t, public)}), publish(t, setting, jwk).v} {
				refuses(t, v, token, "")
				refuses(t, v, forged, "Invalid token signature")
			}
		}
		refuses(t, publish(t, "RS256", jwk).v, token, "Unsupported token algorithm")
	}
	for alg, curve := range map[string]elliptic.Curve{"ES256": elliptic.P256(), "ES384": elliptic.P384(), "ES512": elliptic.P521()} {
		key, jwk := ecKey(t, curve)
		check(alg, key, &key.PublicKey, jwk)
	}
	key := rsaKey(t)
	for _, alg := range []string{"PS256", "PS384", "PS512"} {
		check(alg, key, &key.PublicKey, published("k", &key.PublicKey))
	}
}

func TestAConfigurationThatCanAcceptNoTokenIsRefused(t *testing.T) {
	ec, _ := ecKey(t, elliptic.P256())
	der, err := x509.MarshalPKCS8PrivateKey(ec)
	if err != nil {
		t.Fatal(err)
	}
	const jwks = "http://127.0.0.1:1/never-asked"
	f := func(c Config, want string) {
		t.Helper()
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	f(Config{JWKSURL: jwks}, "needs JWT_SECRET")
	f(Config{Algorithm: "HS512", PublicKey: pemOf(t, &ec.PublicKey)}, "needs JWT_SECRET")
	f(Config{Algorithm: "auto", PublicKey: "/etc/key.pem"}, "not PEM")
	f(Config{Algorithm: "RS256", PublicKey: "nonsense", Secret: "s", JWKSURL: jwks}, "not PEM")
	f(Config{Algorithm: "RS256", PublicKey: pemOf(t, &ec.PublicKey)}, "a key for ES256")
	f(Config{Algorithm: "ES384", PublicKey: pemOf(t, &ec.PublicKey)}, "a key for ES256")
	f(Config{Algorithm: "ES256", PublicKey: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))}, "PRIVATE KEY")
}

func TestADroppedKeyIsLoggedOnceWithItsReason(t *testing.T) {
	key := rsaKey(t)
	with := func(id string, members map[string]any) map[string]any {
		jwk := published(id, &key.PublicKey)
		maps.Copy(jwk, members)
		return jwk
	}
	_, ec := ecKey(t, elliptic.P256())
	p := publish(t, "RS256", ec,
		with("enc", map[string]any{"use": "enc"}), with("wrap", map[string]any{"key_ops": []string{"wrapKey"}}),
		with("oaep", map[string]any{"alg": "RSA-OAEP"}), with("short", map[string]any{"n": "AQAB"}),
		with("broken", map[string]any{"n": "%"}), with("secret", map[string]any{"kty": "oct"}),
		// Extra members of a JWK do not make the key unusable.
		with("good", map[string]any{"x5c": []string{"not a certificate"}, "x5t": "0a1b", "x5u": "relative", "key_ops": []string{"verify", "own"}}),
	)
	var text bytes.Buffer
	p.v.keys.log = slog.New(slog.NewTextHandler(&text, nil))
	refuses(t, p.v, signed(t, key, "good"), "")
	p.clock.Add(5)
	refuses(t, p.v, signed(t, key, "enc"), "Unknown key ID")
	p.fetched(2)
	lines := strings.Split(strings.TrimSpace(text.String()), "\n")
	want := [][2]string{{"k", "ES256"}, {"enc", "its use"}, {"wrap", "key_ops"}, {"oaep", "RSA-OAEP"}, {"short", "bits"}, {"broken", "base64"}, {"secret", "a secret"}}
	if len(lines) != len(want) {
		t.Fatalf("the log says\n%s", &text)
	}
	for i, line := range lines {
		if !strings.Contains(line, "kid="+want[i][0]+" ") || !strings.Contains(line, want[i][1]) {
			t.Errorf("%s, want %v", line, want[i])
		}
	}
}

func TestAPEMKeyIsReadWhateverBecameOfItsLineEnds(t *testing.T) {
	key := rsaKey(t)
	text := pemOf(t, &key.PublicKey)
	for _, end := range []string{" ", "", "\r\n", `\n`, `\r\n`, "\n    "} {
		refuses(t, verifier(t, Config{Algorithm: "RS256", PublicKey: strings.ReplaceAll(text, "\n", end)}), signed(t, key, ""), "")
	}
	if _, err := New(Config{Algorithm: "RS256", PublicKey: text[:100]}); err == nil || !strings.Contains(err.Error(), "cut off") {
		t.Errorf("a part of a key: %v", err)
	}
}
