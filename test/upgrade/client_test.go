package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/test/harness"
)

type object = map[string]any

// errUnknown means that a request may or may not have been carried out.
var errUnknown = errors.New("the outcome is unknown")

// client sends requests to its brokers in turn. They must keep their ports.
type client struct {
	t    *testing.T
	urls []string
	sent atomic.Uint64
}

func newClient(t *testing.T, brokers ...*harness.Broker) *client {
	c := &client{t: t}
	for _, b := range brokers {
		c.urls = append(c.urls, b.URL)
	}
	return c
}

var transport = &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// try sends a request, such as "GET /health", once. It decodes the response into out, unless that is nil.
func (c *client) try(request string, body, out any) error {
	method, path, _ := strings.Cut(request, " ")
	var encoded bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&encoded).Encode(body); err != nil {
			return err
		}
	}
	url := c.urls[c.sent.Add(1)%uint64(len(c.urls))] + path
	resp, err := harness.Send(context.Background(), transport, method, url, &encoded)
	switch {
	case err != nil:
		return errors.Join(errUnknown, err)
	case resp.Status == http.StatusServiceUnavailable:
		return fmt.Errorf("%s: %w: %s", url, errUnknown, resp.Body)
	case resp.Status >= http.StatusBadRequest:
		return fmt.Errorf("%s: status %d: %s", url, resp.Status, resp.Body)
	case out == nil || resp.Status == http.StatusNoContent:
		return nil
	}
	return json.Unmarshal(resp.Body, out)
}

// repeat sends a request until its outcome is known, and reports whether that took more than one attempt.
func (c *client) repeat(request string, body, out any) (repeated bool, err error) {
	for end := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		err = c.try(request, body, out)
		if !errors.Is(err, errUnknown) || c.t.Failed() || time.Now().After(end) {
			return repeated, err
		}
		repeated = true
	}
}

// must sends a request at a time when all brokers are up.
func (c *client) must(request string, body, out any) {
	c.t.Helper()
	assert.NilError(c.t, c.try(request, body, out))
}

func (c *client) configure(queue string, options object) {
	c.t.Helper()
	c.must("POST /api/v1/configure", object{"queue": queue, "options": options}, nil)
}

type pushResult struct {
	Status    string
	MessageID string `json:"message_id"`
	Offset    int
}

// item returns a message whose payload is its transaction id.
func item(queue, id string) object { return object{"queue": queue, "transactionId": id, "payload": id} }

func (c *client) push(queue string, ids ...string) (results []pushResult) {
	c.t.Helper()
	var items []object
	for _, id := range ids {
		items = append(items, item(queue, id))
	}
	c.must("POST /api/v1/push", object{"items": items}, &results)
	return results
}

type message struct {
	ID, TransactionID, PartitionID, Partition, LeaseID, ConsumerGroup string
	Data                                                              any
	Offset, DeliveryAttempt                                           int
}

type batch struct{ Messages []message }

// pop checks that a pop of one group delivers exactly the messages that push has made of some ids.
func (c *client) pop(queue, query string, want ...string) []message {
	c.t.Helper()
	var got batch
	c.must("GET /api/v1/pop/queue/"+queue+"?leaseSeconds=3600&"+query, nil, &got)
	assert.Equal(c.t, len(got.Messages), len(want), "%s?%s has delivered %+v", queue, query, got)
	for i, m := range got.Messages {
		assert.Assert(c.t, m.TransactionID == want[i] && m.Data == want[i], "%s: got %+v, want %s", queue, m, want[i])
	}
	return got.Messages
}

func (m message) ack(status string) object {
	return object{
		"type": "ack", "status": status, "transactionId": m.TransactionID,
		"partitionId": m.PartitionID, "consumerGroup": m.ConsumerGroup, "leaseId": m.LeaseID,
	}
}

func (c *client) complete(m message) {
	c.t.Helper()
	c.ack(m.ack("completed"))
}

// fail reports whether the message has become a dead letter.
func (c *client) fail(m message, reason string) (dead bool) {
	c.t.Helper()
	body := m.ack("failed")
	body["error"] = reason
	return c.ack(body)
}

func (c *client) ack(body object) (dead bool) {
	c.t.Helper()
	var results []struct {
		Success, DLQ bool
		Error        string
	}
	c.must("POST /api/v1/ack", body, &results)
	assert.Assert(c.t, results[0].Success, "ack %v: %s", body, results[0].Error)
	return results[0].DLQ
}

type record struct {
	TransactionID string
	Payload       any
}

// fetch returns all messages of a partition, and checks that their offsets have no gap.
func (c *client) fetch(queue, partition string) (records []record) {
	c.t.Helper()
	for {
		var page struct {
			Entries []struct {
				Error         string
				HighWatermark int
				Records       []struct {
					record
					Offset int
				}
			}
		}
		entry := object{"queue": queue, "partition": partition, "offset": len(records)}
		c.must("POST /api/v1/fetch", object{"entries": []object{entry}}, &page)
		got := page.Entries[0]
		assert.Assert(c.t, got.Error == "" && len(got.Records) > 0, "fetch %v: %+v", entry, got)
		for _, r := range got.Records {
			assert.Equal(c.t, r.Offset, len(records))
			records = append(records, r.record)
		}
		if len(records) == got.HighWatermark {
			return records
		}
	}
}

// outcome is the result of an operation on a key, a lock or a timer.
type outcome struct {
	Applied, Found, Acquired, Released bool
	Version, Token                     int
	Value                              any
	Status, ExpiresAt, DeliverAt       string
}

// operate repeats one operation of the route kv, locks or timers until its outcome is known.
func (c *client) operate(route string, op object) (_ outcome, repeated bool, err error) {
	var response struct{ Results [1]outcome }
	repeated, err = c.repeat("POST /api/v1/"+route, object{"operations": []object{op}}, &response)
	return response.Results[0], repeated, err
}

func (c *client) mustOperate(route string, op object) outcome {
	c.t.Helper()
	got, _, err := c.operate(route, op)
	assert.NilError(c.t, err)
	return got
}

// register returns the id of a stream query.
func (c *client) register(name, source string) string {
	c.t.Helper()
	var query struct {
		ID string `json:"query_id"`
	}
	c.must("POST /streams/v1/queries", object{"name": name, "source_queue": source, "config_hash": "1"}, &query)
	return query.ID
}

// setMaintenance switches push maintenance, and after switching it off waits until the spool is drained.
func (c *client) setMaintenance(on bool) {
	c.t.Helper()
	c.must("POST /api/v1/system/maintenance", object{"enabled": on}, nil)
	await(c.t, "the spool is drained", func() bool {
		var spool struct{ Pending, Failed int }
		c.must("GET /api/v1/status/buffers", nil, &spool)
		assert.Equal(c.t, spool.Failed, 0)
		return on || spool.Pending == 0
	})
}
