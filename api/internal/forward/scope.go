package forward

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/transport"
)

// ErrScopeIgnored means that a request was not sent, because the leader would not keep it to its queues.
var ErrScopeIgnored = errors.New("the leader would not enforce the token's queues claim: give all members the same token settings")

// appendScope appends the header with the queues that this member allows the request. It leaves out
// one that could make the head too long for the leader, which must then read the token itself.
func (x *Exchange) appendScope(head []byte) []byte {
	if !x.Queues.Limited() {
		return head
	}
	patterns, _ := json.Marshal(x.Queues.Patterns()) //nolint:errcheck // strings always encode
	line := "\r\n" + queuesHeader + ": " + url.QueryEscape(string(patterns))
	if len(x.token())+len(line) > transport.ReadBufferBytes/2 {
		return head
	}
	return append(head, line...)
}

// scopeOf reads what appendScope has written. A malformed value allows no queue.
func scopeOf(value []byte) queend.Scope {
	if len(value) == 0 {
		return ""
	}
	var patterns []string
	if text, err := url.QueryUnescape(string(value)); err != nil || json.Unmarshal([]byte(text), &patterns) != nil {
		patterns = nil
	}
	scope, _ := queend.NewScope(patterns) //nolint:errcheck // after an error the scope allows no queue
	return scope
}

func (x *Exchange) token() []byte { return x.Ctx.Request.Header.Peek("Authorization") }

// confirmScope makes sure that the leader will keep the request to x.Queues. An older leader ignores
// queuesHeader, but every version says at /api/v1/whoami which queues it allows a caller. If the
// leader rejects the token, the head of that response is left in c.head.
func (c *conn) confirmScope(x *Exchange) (rejected bool, err error) {
	if !x.Queues.Limited() || c.confirmed == string(x.token()) {
		return false, nil
	}
	if err := c.SetDeadline(time.Now().Add(max(time.Until(x.DialBy), Grace))); err != nil {
		return false, err
	}
	head := fmt.Appendf(nil, "GET /api/v1/whoami HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s", x.token())
	if _, err := c.Write(append(x.appendScope(head), "\r\n\r\n"...)); err != nil {
		return false, err
	}
	if err := c.head.Read(c.in); err != nil {
		return false, err
	}
	if c.head.StatusCode() != fasthttp.StatusOK {
		return true, nil
	}
	body, err := io.ReadAll(io.LimitReader(c.in, int64(min(c.head.ContentLength(), wholeBytes))))
	if err != nil {
		return false, err
	}
	var allowed struct{ Queues []string }
	switch err := json.Unmarshal(body, &allowed); {
	case err != nil:
		return false, fmt.Errorf("its response to /api/v1/whoami: %w", err)
	case allowed.Queues == nil || !slices.Equal(allowed.Queues, x.Queues.Patterns()):
		return false, ErrScopeIgnored
	case c.head.ConnectionClose():
		return false, errors.New("it is stopping")
	}
	c.confirmed = string(x.token())
	return false, nil
}
