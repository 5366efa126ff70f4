package harness

import (
	"net/http"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// ReadRequest returns a GET for a path of the broker. If Env has a JWT_SECRET, it has a token that may read.
func (b *Broker) ReadRequest(path string) (*http.Request, error) {
	req, err := http.NewRequest(http.MethodGet, b.URL+path, nil)
	secret, claims := "", jwt.MapClaims{"role": "read-only"}
	for _, variable := range b.Env {
		switch name, value, _ := strings.Cut(variable, "="); name {
		case "JWT_SECRET":
			secret = value
		case "JWT_ISSUER":
			claims["iss"] = value
		case "JWT_AUDIENCE":
			claims["aud"] = value
		}
	}
	if err != nil || secret == "" {
		return req, err
	}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
	req.Header.Set("Authorization", "Bearer "+token)
	return req, err
}
