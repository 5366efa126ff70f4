package transport

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	// BundleMethod is the method of a bundle. No route has it, so a client cannot make a member forward it.
	BundleMethod = "BUNDLE"

	// BundleBytes bounds the body of a bundle, so that it never waits for memory behind large requests.
	BundleBytes = SmallBody

	// BundledBodyBytes bounds the body of a request in a bundle. A larger one would gain little.
	BundledBodyBytes = 8 << 10

	// answersBytes bounds the response to a bundle. The smallest items of a push have results of about ten
	// times their size.
	answersBytes = 64 * BundleBytes

	// addedBytes is more than a member adds to the head of a request.
	addedBytes = 512
)

// Bundle is one HTTP request that carries many small ones. The leader reads all of it before it carries out
// any, and answers or declines each. The zero value is empty. Call Add, then LeaderPool.Send once, and then
// Declined and Answer, which several goroutines may do at once.
type Bundle struct {
	requests []byte
	wire     []byte   // scratch space until it has the body of the response
	answers  []answer // one for each request
	lost     error    // wraps ErrAnswerLost
}

// Reset empties b and keeps its memory.
func (b *Bundle) Reset() { *b = Bundle{requests: b.requests[:0], wire: b.wire, answers: b.answers[:0]} }

// Fits reports whether there is room for a request that has arrived with these sizes. A head can grow,
// because a client may leave out the space and the carriage return in each line.
func (b *Bundle) Fits(head, body int) bool {
	return len(b.requests)+2*head+addedBytes+body <= BundleBytes
}

// Add copies the request of x into the bundle. Requests are numbered from 0.
func (b *Bundle) Add(x Exchange) {
	id := x.ID
	x.ID = ""
	b.wire = x.appendHead(b.wire[:0])
	b.requests = Forwarded{[]byte(id), b.wire, x.Ctx.PostBody()}.appendTo(b.requests)
	b.answers = append(b.answers, answer{})
}

// Declined reports whether request i has certainly not been carried out, and must be forwarded alone.
func (b *Bundle) Declined(i int) bool { return b.lost == nil && b.answers[i].status == 0 }

// Answer sets the response to request i, which was not declined. code is that of an error response. The
// error wraps ErrAnswerLost.
func (b *Bundle) Answer(i int, resp *fasthttp.Response) (code string, err error) {
	if b.lost != nil {
		return "", b.lost
	}
	return b.answers[i].copyTo(resp), nil
}

// TakesBundles reports true until the leader has turned out to take none from this member.
func (p *LeaderPool) TakesBundles() bool { return !p.noBundles.Load() }

// Send has the leader answer a bundle. tenancy is Exchange.Tenancy. If the bundle cannot be sent, all of its
// requests count as declined, and each meets and reports the cause when it is forwarded alone.
func (p *LeaderPool) Send(b *Bundle, deadline time.Time, tenancy bool) {
	x := Exchange{DialBy: time.Now().Add(min(ForwardGrace, time.Until(deadline))), Tenancy: tenancy}
	c, err := p.get(x.DialBy)
	if err != nil {
		return
	}
	err = c.agreeOnTenancy(&x)
	if errors.Is(err, ErrTenancy) {
		p.noBundles.Store(true) // a leader that restarts begins a new term, which gets a new pool
		p.put(c)
		return
	}
	if err != nil || c.sendBundle(b, deadline) != nil {
		c.discard()
		return
	}
	if err := c.receiveAnswers(b); err != nil {
		b.lost = fmt.Errorf("%w: %w", ErrAnswerLost, err)
		c.discard()
		return
	}
	p.put(c)
}

func (c *conn) sendBundle(b *Bundle, deadline time.Time) error {
	if err := c.SetDeadline(deadline.Add(replyMargin)); err != nil {
		return err
	}
	const head = BundleMethod + " / HTTP/1.1\r\nHost: localhost\r\n" + timeLeftHeader + ": %d\r\nContent-Length: %d\r\n\r\n"
	b.wire = append(fmt.Appendf(b.wire[:0], head, roundUp(time.Until(deadline)), len(b.requests)), b.requests...)
	_, err := c.Write(b.wire)
	return err
}

func (c *conn) receiveAnswers(b *Bundle) error {
	if err := c.head.Read(c.in); err != nil {
		return err
	}
	status, length := c.head.StatusCode(), c.head.ContentLength()
	if status != fasthttp.StatusOK || length < 0 || length > answersBytes {
		return fmt.Errorf("it has status %d and length %d", status, length)
	}
	b.wire = slices.Grow(b.wire[:0], length)[:length]
	if _, err := io.ReadFull(c.in, b.wire); err != nil {
		return err
	}
	return parseAnswers(b.answers, b.wire)
}
