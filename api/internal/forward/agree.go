package forward

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/valyala/fasthttp"
)

// A request must pass the checks of both members, but only the leader can keep it to its queues and its
// tenant. So the forwarder first asks whether the leader would, with requests that change nothing and
// that every release answers. Settings last as long as a process, so a connection keeps the answers.

// These errors mean that a request was not sent.
var (
	ErrScopeIgnored = errors.New("the leader would not enforce the token's queues claim: give all members the same token settings")
	ErrTenancy      = errors.New("only one of this member and the leader reads x-queen-tenant: " +
		"give all members the same QUEEN_TENANCY_HEADER")
)

// leaderChecks is what a connection has found out about the leader.
type leaderChecks struct {
	tenancy *bool // whether it reads the tenant; nil if it has not been asked
	adopts  bool  // it enforces every claim that the forwarder has verified
	bundles bool  // it takes bundles

	// An older leader enforces a claim only if it reads the token itself.
	token string // the last one whose claim it has confirmed
	path  string // the last one for which it has demanded a token
}

// agree returns an error unless the leader will keep the request to the queues and the tenant that this
// member allows it.
func (c *conn) agree(x *Exchange) error {
	if len(x.Ctx.Request.Header.Peek("X-Queen-Tenant")) > 0 {
		if err := c.agreeOnTenancy(x); err != nil {
			return err
		}
	}
	if !x.Queues.Limited() || c.leader.adopts {
		return nil
	}
	return c.agreeOnScope(x)
}

func (c *conn) agreeOnTenancy(x *Exchange) error {
	if c.leader.tenancy == nil {
		status, _, err := c.ask(x, "GET /health", "X-Queen-Tenant: invalid\r\n")
		if err != nil {
			return err
		}
		c.leader.tenancy = new(status == fasthttp.StatusBadRequest)
	}
	if *c.leader.tenancy != x.Tenancy {
		return ErrTenancy
	}
	return nil
}

func (c *conn) agreeOnScope(x *Exchange) error {
	if token := cmp.Or(x.Authorization, string(x.Ctx.Request.Header.Peek("Authorization"))); token != c.leader.token {
		status, body, err := c.ask(x, "GET /api/v1/whoami", "Authorization: "+token+"\r\n"+tokenHeader+": "+string(x.Token)+"\r\n")
		if err != nil {
			return err
		}
		if c.leader.adopts = len(c.head.Peek(AdoptsHeader)) > 0; c.leader.adopts {
			return nil
		}
		var allowed struct{ Queues []string }
		switch {
		case status == fasthttp.StatusUnauthorized: // it will tell the client why, if it demands a token at all
		case status != fasthttp.StatusOK || json.Unmarshal(body, &allowed) != nil:
			return fmt.Errorf("it cannot check the token: status %d", status)
		case allowed.Queues == nil || !slices.Equal(allowed.Queues, x.Queues.Patterns()):
			return ErrScopeIgnored
		}
		c.leader.token = token
	}
	if path := string(x.Ctx.URI().PathOriginal()); path != c.leader.path {
		// No route has this method, so the status is 404 if JWT_SKIP_PATHS has the path.
		status, _, err := c.ask(x, "OPTIONS "+path, "")
		if err != nil {
			return err
		}
		if status != fasthttp.StatusUnauthorized {
			return ErrScopeIgnored
		}
		c.leader.path = path
	}
	return nil
}

// ask makes a request without a body. The head of the response is left in c.head.
func (c *conn) ask(x *Exchange, request, headers string) (status int, body []byte, err error) {
	if err := c.SetDeadline(time.Now().Add(max(time.Until(x.DialBy), Grace))); err != nil {
		return 0, nil, err
	}
	if _, err := io.WriteString(c, request+" HTTP/1.1\r\nHost: localhost\r\n"+headers+"\r\n"); err != nil {
		return 0, nil, err
	}
	if err := c.head.Read(c.in); err != nil {
		return 0, nil, err
	}
	length := c.head.ContentLength()
	if c.head.ConnectionClose() || length < 0 || length > wholeBytes {
		return 0, nil, fmt.Errorf("it has ended the connection with status %d", c.head.StatusCode())
	}
	body = make([]byte, length)
	_, err = io.ReadFull(c.in, body)
	return c.head.StatusCode(), body, err
}
