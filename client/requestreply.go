package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// ErrReplierFailed means that the handler of [Client.Respond] has returned an error, whose text follows.
var ErrReplierFailed = errors.New("the replier failed")

// replyTimeout limits a request whose context has no deadline, and the push of a reply.
const replyTimeout = 30 * time.Second

// envelope is the payload of a request or a reply.
type envelope struct {
	ReplyTo string          `json:"replyTo,omitempty"`
	Data    json.RawMessage `json:"data,omitempty"`
	Error   string          `json:"error,omitempty"`
}

// inboxPrefix lets one pattern of a token's queues claim cover the inboxes of a queue.
func inboxPrefix(queue string) string { return queue + ".reply." }

func (c *Client) pushEnvelope(ctx context.Context, queue string, e envelope) error {
	payload, err := encode(e)
	if err != nil {
		return err
	}
	return c.PushEphemeral(ctx, queue, "", payload)
}

// maxEphemeralName is the broker's limit, in bytes.
const maxEphemeralName = 512

// Request sends a payload to an ephemeral queue that [Client.Respond] serves, and returns the reply. It waits until
// ctx ends, or for 30 seconds if that has no deadline. A request is handled at most once. After an error it may have
// been handled, or may yet be.
//
// The reply comes through a new ephemeral queue, whose name is that of queue, ".reply." and a random text.
func (c *Client) Request(ctx context.Context, queue string, payload json.RawMessage) (json.RawMessage, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, replyTimeout)
		defer cancel()
	}
	inbox := inboxPrefix(queue) + rand.Text()
	if over := len(inbox) - maxEphemeralName; over > 0 {
		return nil, fmt.Errorf("%w: the name of a queue for requests has at most %d bytes", ErrBadRequest, len(queue)-over)
	}
	if err := c.pushEnvelope(ctx, queue, envelope{ReplyTo: inbox, Data: payload}); err != nil {
		return nil, err
	}
	for {
		messages, err := c.PopEphemeral(ctx, EphemeralPop{Queue: inbox, Wait: pollTime, AutoAck: true})
		switch {
		case len(messages) > 0:
			return openReply(messages[0].Payload)
		case err != nil:
			return nil, fmt.Errorf("no reply from %q: %w", queue, cmp.Or(ctx.Err(), err))
		}
	}
}

func openReply(payload json.RawMessage) (json.RawMessage, error) {
	var reply envelope
	if err := json.Unmarshal(payload, &reply); err != nil {
		return nil, fmt.Errorf("the reply is not an object with data or error: %w", err)
	}
	if reply.Error != "" {
		return nil, fmt.Errorf("%w: %s", ErrReplierFailed, reply.Error)
	}
	return reply.Data, nil
}

// Responder answers the payload of one request.
type Responder func(ctx context.Context, request json.RawMessage) (reply json.RawMessage, err error)

// Respond answers the calls of [Client.Request] on an ephemeral queue, one at a time. Concurrent calls of Respond
// share the requests. A message that names no inbox of this queue is dropped.
//
// It returns nil when ctx has ended, after sending the reply of a running handler. It outlasts failures of the
// network and the broker, which can lose requests, and returns any other error, such as that of an invalid token.
func (c *Client) Respond(ctx context.Context, queue string, handle Responder) error {
	for failures := 0; ctx.Err() == nil; {
		sent := time.Now()
		messages, err := c.PopEphemeral(ctx, EphemeralPop{Queue: queue, Wait: pollTime, AutoAck: true})
		if len(messages) > 0 {
			err = c.answer(ctx, queue, messages[0].Payload, handle)
		}
		switch {
		case err == nil && len(messages) == 0 && endedEarly(sent):
			failures++
			c.sleep(ctx, backoff(failures))
		case err == nil || ctx.Err() != nil:
			failures = 0
		case transient(err) || errors.Is(err, ErrUnavailable):
			failures++
			c.sleep(ctx, backoff(failures))
		default:
			return err
		}
	}
	return nil
}

// answer returns only errors that would strike the next request too.
func (c *Client) answer(ctx context.Context, queue string, payload json.RawMessage, handle Responder) error {
	var request envelope
	if json.Unmarshal(payload, &request) != nil || !strings.HasPrefix(request.ReplyTo, inboxPrefix(queue)) {
		return nil //nolint:nilerr // nobody can be told
	}
	data, err := handle(ctx, request.Data)
	reply := envelope{Data: data}
	if err == nil && len(data) > 0 && !json.Valid(data) {
		err = errors.New("its reply is not JSON")
	}
	if err != nil {
		reply = envelope{Error: cmp.Or(err.Error(), "no reason given")}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), replyTimeout)
	defer cancel()
	once := *c
	once.attempts = 1 // one caller's full inbox must not hold up the others
	err = once.pushEnvelope(ctx, request.ReplyTo, reply)
	if errors.Is(err, ErrTooLarge) || errors.Is(err, ErrOverloaded) {
		err = once.pushEnvelope(ctx, request.ReplyTo, envelope{Error: "its reply was refused: " + err.Error()})
	}
	if errors.Is(err, ErrBadRequest) || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrOverloaded) { // the caller has chosen the inbox
		return nil
	}
	return err
}
