package httpx

import (
	"bytes"

	"github.com/valyala/fasthttp"

	"queend/api/internal/transport"
)

// BinaryForm is an option of a route. It gives the bodies that begin with Magic to another handler.
type BinaryForm struct {
	Magic string
	Serve func(*Request, *Allowance)
}

func (f BinaryForm) applyTo(c *Route) { c.binary = f }

// or returns a handler that passes all other bodies to serveJSON.
func (f BinaryForm) or(serveJSON func(*Request)) func(*Request) {
	magic := []byte(f.Magic)
	return func(r *Request) {
		if !bytes.HasPrefix(r.Body(), magic) {
			serveJSON(r)
			return
		}
		a := Allowance{request: r}
		defer func() { a.items.Release() }()
		f.Serve(r, &a)
		if !r.MustWait && r.Ctx.Response.StatusCode() < fasthttp.StatusBadRequest {
			r.Server.Metrics.CountBinary(r.Route.Operation)
		}
	}
}

// Allowance is the memory that a binary body needs beyond its own bytes. It is charged to the budgets of
// JSON bodies, and in their order: bytes before items. The other order could deadlock with those.
//
// Its methods return ErrResponded if the handler must return.
type Allowance struct {
	request *Request
	items   *transport.Share
}

// The fast path charges nothing, because its requests are small. It therefore leaves a body to a goroutine
// if that stands for much more than its size. These bounds are ratios, because many tiny requests can share
// a bundle or an iteration of a loop.
const (
	fastInflation = 16 // bytes for each byte of the body
	fastItemBytes = 16 // bytes of the body for each item
)

// HoldBytes waits until the request may hold a total of bytes beside its body.
func (a *Allowance) HoldBytes(total int) error {
	r := a.request
	switch {
	case total > r.Server.Bodies.MaxBytes:
		tooLarge(r)
	case r.Batch != nil && total > min(fastInflation*len(r.Body()), transport.SmallBody):
		r.MustWait = true
	case r.Batch == nil && r.upload.Extend(total) != nil:
		overBudget(r)
	default:
		return nil
	}
	return ErrResponded
}

// HoldItems waits until the request may decode n items.
func (a *Allowance) HoldItems(n int) error {
	r := a.request
	if r.Batch != nil {
		if r.MustWait = n > max(1, len(r.Body())/fastItemBytes); r.MustWait {
			return ErrResponded
		}
		return nil
	}
	var granted bool
	if a.items, granted = r.Server.Bodies.ReserveCounted(n); !granted {
		overBudget(r)
		return ErrResponded
	}
	return nil
}
