package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/jsonscan"
	"queend/broker"
)

// within is the context of one management call.
func (r *request) within() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), r.server.statementTimeout)
}

// answer answers with a value as encoding/json writes it. It is for answers
// without payloads, which must go out byte for byte.
func (r *request) answer(status int, value any) {
	r.json(status, func(dst []byte) []byte {
		o := output{buf: dst}
		o.value(value)
		return o.buf
	})
}

// badQuery reports whether a parameter is not of its type, and answers then.
func (r *request) badQuery() bool {
	err := r.query.err()
	if err != nil {
		r.badRequest(err.Error())
	}
	return err != nil
}

// badRequest answers 400 with a text.
func (r *request) badRequest(text string) {
	r.fail(fasthttp.StatusBadRequest, string(broker.CodeBadRequest), text)
}

// optional returns a parameter, nil when it is absent. Unlike text it keeps
// "", which is the name of a queue.
func (q *query) optional(name string) *string {
	if !q.has(name) {
		return nil
	}
	value := q.text(name, "")
	return &value
}

// page reads limit and offset and brings them into their bounds.
func (q *query) page(limit, most int64) (int, int) {
	return int(min(max(q.int("limit", limit), 1), most)), int(min(max(q.int("offset", 0), 0), 1<<40))
}

// rows reads limit and offset of a listing that is complete without them.
func (q *query) rows() (page broker.Page) {
	page.Limit, page.Offset = q.page(math.MaxInt32, math.MaxInt32)
	return page
}

// notBeyond refuses a page of a ranking that ends after the last row that is kept.
func (q *query) notBeyond(end, rows int) {
	if end > rows {
		q.refuse("offset", fmt.Sprintf("only the first %d rows can be listed", rows))
	}
}

// queueQuery reads the parameters that choose queues.
func (r *request) queueQuery() broker.QueueQuery {
	q := &r.query
	return broker.QueueQuery{Tenant: r.tenant, Queue: q.optional("queue"), Namespace: q.text("namespace", ""), Task: q.text("task", "")}
}

// time returns an instant in microseconds, absent when the parameter is empty too. An
// instant that was sent is never 0 (see timeBound).
func (q *query) time(name string, absent int64) int64 {
	value := q.text(name, "")
	if value == "" {
		return absent
	}
	at, ok := broker.ParseTime(value)
	if !ok {
		q.refuse(name, notATime)
		return absent
	}
	return timeBound(at)
}

// oneOf returns a parameter that must be one of the words, absent when it is empty too.
func (q *query) oneOf(name, absent string, words ...string) string {
	value := q.text(name, "")
	if value == "" {
		return absent
	}
	if !slices.Contains(words, value) {
		q.refuse(name, "not one of "+strings.Join(words, ", "))
		return absent
	}
	return value
}

// document is the body without the byte order mark that Windows tools put before UTF-8.
// RFC 8259, 8.1 allows a parser to ignore it.
func (r *request) document() []byte { return bytes.TrimPrefix(r.body(), []byte("\ufeff")) }

var errObject = errors.New("must be an object")

// scanObject returns a scanner at the start of body. If body starts with another JSON value,
// the error is notObject.
func scanObject(body []byte, notObject error) (jsonscan.Scanner, error) {
	s, err := jsonscan.New(body)
	if err == nil && s.Kind() != jsonscan.Object {
		if _, err = s.Value(); err == nil {
			err = notObject
		}
	}
	return s, err
}

// readBody shows field every member of the body, which must be an object.
// Members that are null are left out: they are absent. An empty body has no
// members where allowed.
func (r *request) readBody(emptyAllowed bool, field func(key string, v jsonscan.Value) error) error {
	return r.eachMember(emptyAllowed, func(key string, v jsonscan.Value) error {
		if v.Kind == jsonscan.Null {
			return nil
		}
		return field(key, v)
	})
}

// eachMember is readBody with the members that are null.
func (r *request) eachMember(emptyAllowed bool, field func(key string, v jsonscan.Value) error) error {
	body := r.document()
	if emptyAllowed && len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	s, err := scanObject(body, errObject)
	if err != nil {
		return err
	}
	err = s.Object(func(key []byte) error {
		v, err := s.Value()
		if err != nil {
			return err
		}
		return field(string(key), v)
	})
	if err == nil {
		err = s.End()
	}
	return err
}

// instant is microseconds since 1970, written as in listings.
type instant int64

// MarshalJSON writes milliseconds in UTC.
func (at instant) MarshalJSON() ([]byte, error) {
	return time.UnixMicro(int64(at)).UTC().AppendFormat(nil, `"`+layoutMillis+`"`), nil
}

// instantOf turns a time that may be missing into one to write.
func instantOf(at *int64) *instant { return (*instant)(at) }

// secondsOf turns microseconds into seconds, cut to milliseconds.
func secondsOf(micros int64) float64 { return float64(micros/1000) / 1000 }
