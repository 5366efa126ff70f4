package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"

	"queend/bench/internal/load"
)

const requestSubject = "requests"

// natsCalls is core NATS as a load.Replier.
type natsCalls struct{ *natsPeer }

func newNATSCalls(_ *Factory, dir string, _ load.Shape) (load.System, error) {
	p, err := newNATS(dir, natsDefault)
	if err != nil {
		return nil, err
	}
	return natsCalls{p.(*natsPeer)}, nil // newNATS makes nothing else
}

func (natsCalls) Promise() string {
	return "nothing is stored or acknowledged; a caller uses the client's Request, and the responders are a queue group"
}

// Open creates no stream.
func (natsCalls) Open(context.Context, int) error { return nil }

func (p natsCalls) Producer(ctx context.Context, _ int) (load.Producer, error) {
	nc, _, err := p.connect(ctx)
	return natsCaller{nc}, err
}

func (p natsCalls) Responder(ctx context.Context) (load.Responder, error) {
	nc, _, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	requests, err := nc.QueueSubscribeSync(requestSubject, loadGroup)
	if err == nil {
		err = nc.Flush() // a request fails if the server knows no responder yet
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return natsResponder{nc, requests}, nil
}

type natsCaller struct{ *nats.Conn }

// Push makes one call.
func (c natsCaller) Push(items []load.Slot, at int64) error {
	payload := load.NewPayload(items[0], at)
	reply, err := c.Request(requestSubject, payload, replyWait)
	if err == nil && !bytes.Equal(reply.Data, payload) {
		err = fmt.Errorf("request %d of caller %d has a wrong reply: %.300s", items[0].Seq, items[0].Partition, reply.Data)
	}
	return err
}

type natsResponder struct {
	*nats.Conn
	requests *nats.Subscription
}

func (r natsResponder) Answer() error {
	request, err := r.requests.NextMsg(load.DrainWait)
	switch {
	case errors.Is(err, nats.ErrTimeout):
		return nil
	case err != nil:
		return err
	}
	return request.Respond(request.Data)
}
