package peers

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
)

// replyWait is how long a caller waits for its reply.
const replyWait = 10 * time.Second

// mailboxes is how requests and replies travel through one kind of queue. Every pop takes one message and
// acknowledges it at once, so a round trip is two pushes and two pops.
type mailboxes struct {
	promise  string
	pushPath string
	request  string // format of a push, given the number of the caller and the message
	reply    string // likewise, given the address of the reply
	take     string // path of a responder's pop, without its wait
	await    string // format of the path of a caller's pop, given the address
	stored   []byte // what the response to a push has
	address  func(s load.Slot) string
}

var ephemeralMailboxes = mailboxes{
	promise:  "ephemeral queues: nothing is written; each request has a new inbox, which is left to expire",
	pushPath: "/api/v1/ephemeral/push",
	request:  `{"queue":"requests","messages":[{"payload":%[2]s}]}`,
	reply:    `{"queue":"%s","messages":[{"payload":%s}]}`,
	take:     "/api/v1/ephemeral/pop?queue=requests",
	await:    "/api/v1/ephemeral/pop?queue=%s",
	stored:   []byte(`"pushed":1`),
	address:  func(s load.Slot) string { return fmt.Sprintf("inbox.%d.%d", s.Partition, s.Seq) },
}

var durableMailboxes = mailboxes{
	promise:  "durable queues: each push and each pop is answered after fdatasync; a caller keeps one partition for its requests and one for its replies",
	pushPath: "/api/v1/push",
	request:  `{"items":[{"queue":"requests","partition":"%d","payload":%s}]}`,
	reply:    `{"items":[{"queue":"replies","partition":"%s","payload":%s}]}`,
	take:     "/api/v1/pop/queue/requests?batch=1",
	await:    "/api/v1/pop/queue/replies/partition/%s?batch=1",
	stored:   []byte(`"status":"queued"`),
	address:  func(s load.Slot) string { return strconv.Itoa(int(s.Partition)) },
}

// queendCalls is the broker as a load.Replier.
type queendCalls struct {
	*Queend
	*mailboxes
}

func (m *mailboxes) newSystem(w *Factory, dir string, s load.Shape) (load.System, error) {
	q, err := makeQueend(w, dir, s)
	return &queendCalls{q, m}, err
}

func (q *queendCalls) Promise() string { return q.promise + "; a pop acknowledges what it delivers" }

func (q *queendCalls) Producer(ctx context.Context, _ int) (load.Producer, error) { return q.dial(ctx) }

func (q *queendCalls) Responder(ctx context.Context) (load.Responder, error) { return q.dial(ctx) }

func (q *queendCalls) dial(ctx context.Context) (*mailConn, error) {
	conn, err := q.process.Target.Dial(ctx)
	return &mailConn{Conn: conn, mailboxes: q.mailboxes, payload: q.shape.PayloadTemplate()}, err
}

// mailConn is the connection of a caller or a responder.
type mailConn struct {
	*client.Conn
	*mailboxes
	payload       []byte
	message, body []byte // reused
}

var (
	replyToKey = []byte(`"replyTo":"`)
	contentKey = []byte(`"body":`)
)

// Push makes one call.
func (c *mailConn) Push(items []load.Slot, at int64) error {
	slot, address := items[0], c.address(items[0])
	load.FillPayload(c.payload, slot, at)
	c.message = fmt.Appendf(c.message[:0], `{"replyTo":"%s","body":%s}`, address, c.payload)
	if err := c.push(c.request, slot.Partition); err != nil {
		return err
	}
	response, reply, err := c.pop(fmt.Sprintf(c.await, address), replyWait)
	if err == nil && !bytes.Equal(reply, c.payload) {
		err = fmt.Errorf("request %d of caller %d has a wrong reply or none: %.500s", slot.Seq, slot.Partition, response)
	}
	return err
}

func (c *mailConn) Answer() error {
	response, request, err := c.pop(c.take, load.DrainWait)
	if err != nil || request == nil {
		return err
	}
	address, _, ok := between(response, replyToKey)
	if !ok {
		return fmt.Errorf("%w: %.300s", errAnswer, response)
	}
	c.message = fmt.Appendf(c.message[:0], `{"body":%s}`, request)
	return c.push(c.reply, address)
}

// push sends c.message to an address.
func (c *mailConn) push(format string, address any) error {
	c.body = fmt.Appendf(c.body[:0], format, address, c.message)
	status, response, err := c.call("POST", c.pushPath, c.body)
	if err == nil && (status != 201 || !bytes.Contains(response, c.stored)) {
		err = &client.StatusError{Request: "POST " + c.pushPath, Status: status, Body: string(response)}
	}
	return err
}

// pop waits for a message. payload is nil if none has come. Both results are valid until the next request.
func (c *mailConn) pop(path string, wait time.Duration) (response, payload []byte, err error) {
	status, response, err := c.call("GET", path+"&autoAck=true&wait=true&timeout="+strconv.FormatInt(wait.Milliseconds(), 10), nil)
	switch _, rest, found := bytes.Cut(response, contentKey); {
	case err != nil:
		return nil, nil, err
	case status == 204, status == 200 && bytes.Contains(response, noMessages):
		return response, nil, nil
	case status == 200 && found && len(rest) > len(c.payload):
		return response, rest[:len(c.payload)], nil
	}
	return nil, nil, &client.StatusError{Request: "GET " + path, Status: status, Body: string(response)}
}

func (c *mailConn) call(method, path string, body []byte) (int, []byte, error) {
	_ = c.Net.SetDeadline(time.Now().Add(client.CallLimit)) //nolint:errcheck // if it fails, so does the request
	return c.Call(method, path, body)
}
