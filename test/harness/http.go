package harness

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// Response is an HTTP response that has been read to its end.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
	Close  bool // the server closes the connection
}

// Send makes a request. body may be nil, and headers are pairs of a name and a value, of which the last one counts.
func Send(
	ctx context.Context, client *http.Client, method, url string, body io.Reader, headers ...string,
) (Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return Response{}, err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := client.Do(req)
	if err != nil {
		return Response{}, err
	}
	text, err := io.ReadAll(resp.Body)
	return Response{resp.StatusCode, resp.Header, text, resp.Close}, errors.Join(err, resp.Body.Close())
}

// Get reads a path of the broker. If Env has a JWT_SECRET, it sends a token that may read.
func (b *Broker) Get(client *http.Client, path string) (Response, error) {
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
	var headers []string
	if secret != "" {
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
		if err != nil {
			return Response{}, err
		}
		headers = []string{"Authorization", "Bearer " + token}
	}
	return Send(context.Background(), client, http.MethodGet, b.URL+path, nil, headers...)
}
