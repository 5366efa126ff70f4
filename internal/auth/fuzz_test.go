package auth

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// No key set, however odd, may break the check of a signature.
func FuzzKeySet(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kty":"RSA","n":"AQ","e":"AQAB"},{"kty":"OKP","crv":"Ed25519","x":"AA"}]}`))
	f.Add([]byte(`{"keys":[{"kty":"RSA","kid":"a","use":"sig","alg":"RS256","n":"////////","e":"Aw"}]}`))
	f.Add([]byte(`{"keys":[{"kty":"EC","crv":"P-256","x":"AA","y":"AA"}]}`))
	f.Add([]byte(`{"keys":[null,{}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		keys, _, err := parseKeys(body, accepted["auto"])
		if err != nil {
			return
		}
		for _, key := range keys {
			for _, alg := range key.algorithms {
				for _, size := range []int{64, 96, 132, 256} {
					if jwt.GetSigningMethod(alg).Verify("a.b", make([]byte, size), key.key) == nil {
						t.Errorf("%v accepts zeros", key)
					}
				}
			}
		}
	})
}

// No credential without the secret is accepted, and none breaks the check.
func FuzzCredential(f *testing.F) {
	f.Add("Bearer eyJhbGciOiJIUzI1NiJ9.e30.x")
	f.Add("eyJhbGciOiJub25lIn0.e30.")
	v, err := New(Config{Algorithm: "auto", Secret: "a secret that nobody guesses"})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, credential string) {
		if _, err := v.Verify(credential); err == nil {
			t.Errorf("%q is accepted", credential)
		}
	})
}
