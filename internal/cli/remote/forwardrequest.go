package remote

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"golang.org/x/net/http/httpguts"

	"queend/client"
	"queend/internal/config"
)

// reservedHeader matches the headers that belong to a single message or to the connection.
var reservedHeader = regexp.MustCompile(`(?i)^(x-queen-.*|webhook-(id|timestamp|signature)|` +
	`content-length|transfer-encoding|connection|upgrade|trailer)$`)

// parseHeaders reads NAME:VALUE, as curl does, and NAME=VALUE, as push does. No error has a value, which may be secret.
func parseHeaders(lines []string) (http.Header, error) {
	headers := http.Header{}
	for _, line := range lines {
		end := strings.IndexAny(line, ":=")
		if end < 0 || !httpguts.ValidHeaderFieldName(line[:end]) {
			return nil, errors.New("write a header as 'Name: value'")
		}
		name, value := line[:end], strings.TrimSpace(line[end+1:])
		switch {
		case reservedHeader.MatchString(name):
			return nil, fmt.Errorf("%s is set by the command", name)
		case value == "" || !httpguts.ValidHeaderFieldValue(value):
			return nil, errors.New("a value is empty or has a control character")
		}
		headers.Add(name, value)
	}
	return headers, nil
}

// readSigners reads a file of secrets. Several need their prefix, which tells them from one that is wrapped in lines.
func readSigners(path string) (signers []*standardwebhooks.Webhook, err error) {
	text, err := config.ReadSecret(path)
	if err != nil {
		return nil, err
	}
	secrets := strings.Fields(text)
	for _, secret := range secrets {
		signer, err := standardwebhooks.NewWebhook(secret)
		if err != nil || (len(secrets) > 1 && !strings.HasPrefix(secret, "whsec_")) {
			return nil, fmt.Errorf(
				"%q must hold only one line of base64, or lines that each have whsec_ and base64", path)
		}
		signers = append(signers, signer)
	}
	return signers, nil
}

// request builds the request for m (FL48, FL49).
func (e *endpoint) request(ctx context.Context, m client.Message) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "", bytes.NewReader(m.Data))
	if err != nil {
		return nil, err
	}
	request.URL, request.Host = e.url, e.headers.Get("Host")
	request.GetBody = nil // net/http could otherwise repeat the request on every idle connection
	request.Header = http.Header{
		"Content-Type":           {"application/json"},
		"User-Agent":             {"queend"},
		"X-Queen-Queue":          {percentEncode(m.Queue)},
		"X-Queen-Partition":      {percentEncode(m.Partition)},
		"X-Queen-Transaction-Id": {percentEncode(m.TransactionID)},
		"X-Queen-Attempt":        {strconv.FormatInt(m.Attempt, 10)},
	}
	if user := e.url.User; user != nil {
		password, _ := user.Password()
		request.SetBasicAuth(user.Username(), password)
	}
	if err := addTraceContext(request.Header, m.Headers); err != nil {
		return nil, err
	}
	maps.Copy(request.Header, e.headers)
	return request, e.sign(request.Header, m)
}

// sign adds the headers of Standard Webhooks, with a signature for each secret.
func (e *endpoint) sign(to http.Header, m client.Message) (err error) {
	if len(e.signers) == 0 {
		return nil
	}
	id, now := cmp.Or(m.OriginalID, m.ID), time.Now()
	signatures := make([]string, len(e.signers))
	for i, signer := range e.signers {
		if signatures[i], err = signer.Sign(id, now, m.Data); err != nil {
			return err
		}
	}
	to.Set(standardwebhooks.HeaderWebhookID, id)
	to.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	to.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
	return nil
}

// percentEncode leaves only the unreserved characters of a URL, so every decoder reads the same text.
func percentEncode(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// addTraceContext passes on the two headers of W3C Trace Context. It drops a value that is not printable
// ASCII, with which the request could never be sent.
func addTraceContext(to http.Header, headers json.RawMessage) error {
	if len(headers) == 0 {
		return nil
	}
	var all map[string]string
	if err := json.Unmarshal(headers, &all); err != nil {
		return fmt.Errorf("the headers of the message: %w", err)
	}
	isUnprintable := func(r rune) bool { return r < ' ' || r > '~' }
	for _, name := range []string{"traceparent", "tracestate"} {
		if value := all[name]; value != "" && !strings.ContainsFunc(value, isUnprintable) {
			to.Set(name, value)
		}
	}
	return nil
}
