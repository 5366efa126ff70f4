package transport

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/valyala/fasthttp"
)

// ErrTenancy means that a request was not sent.
var ErrTenancy = errors.New("only one of this member and the leader reads x-queen-tenant: " +
	"give all members the same QUEEN_TENANCY_HEADER")

// agreeOnTenancy returns an error unless the leader will keep a request to the tenant that this member sees in it. It
// asks with a request that changes nothing. Settings last as long as a process, so a connection keeps the answer.
func (c *conn) agreeOnTenancy(x *Exchange) error {
	if c.leaderTenancy == nil {
		status, err := c.askWithInvalidTenant(x.DialBy)
		if err != nil {
			return err
		}
		c.leaderTenancy = new(status == fasthttp.StatusBadRequest)
	}
	if *c.leaderTenancy != x.Tenancy {
		return ErrTenancy
	}
	return nil
}

func (c *conn) askWithInvalidTenant(by time.Time) (status int, err error) {
	if err := c.SetDeadline(time.Now().Add(max(time.Until(by), ForwardGrace))); err != nil {
		return 0, err
	}
	const request = "GET /health HTTP/1.1\r\nHost: localhost\r\nX-Queen-Tenant: invalid\r\n\r\n"
	if _, err := io.WriteString(c, request); err != nil {
		return 0, err
	}
	if err := c.head.Read(c.in); err != nil {
		return 0, err
	}
	length := c.head.ContentLength()
	if c.head.ConnectionClose() || length < 0 || length > wholeBytes {
		return 0, fmt.Errorf("it has ended the connection with status %d", c.head.StatusCode())
	}
	_, err = c.in.Discard(length)
	return c.head.StatusCode(), err
}
