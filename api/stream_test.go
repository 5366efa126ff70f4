package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"queend/api/internal/adminapi"
	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/internal/engine"
)

// pushWide pushes one message to each of n partitions, named p0 and so on.
func (h *testServer) pushWide(queue string, n int) any {
	h.t.Helper()
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(`{"queue":%q,"partition":"p%d","transactionId":"t%d","payload":1}`, queue, i, i)
	}
	return h.ask(201, "POST", "/api/v1/push", `{"items":[`+strings.Join(items, ",")+`]}`)
}

func TestLongListingsAreCompleteAndCanBePaged(t *testing.T) {
	const n = adminapi.DepthRowsKept + 2500
	h := served(t)
	is(t, at(t, h.pushWide("q", n), n-1), "transaction_id", fmt.Sprint("t", n-1))
	h.pop("q", "consumerGroup=g&subscriptionMode=all&batch=1")
	for _, row := range []struct {
		path string
		list []any
		name string
	}{
		{"/api/v1/resources/queues/q?", []any{"partitions"}, "name"},
		{"/api/v1/resources/queues/q/depth?", []any{"partitions"}, "partition"},
		{"/api/v1/status/queues/q?", []any{"partitions"}, "name"},
		{"/api/v1/consumer-groups/g?", []any{"q", "partitions"}, "partition"},
	} {
		for params, want := range map[string][2]int{"": {0, n}, "limit=3&offset=2001": {2001, 3}, "offset=7&limit=10003": {7, 10003}, "offset=99999": {0, 0}} {
			list, _ := at(t, h.ask(200, "GET", row.path+params, ""), row.list...).([]any)
			if len(list) != want[1] {
				t.Fatalf("%s%s: %d rows, want %d", row.path, params, len(list), want[1])
			}
			for i := range list {
				is(t, list[i], row.name, fmt.Sprint("p", want[0]+i))
			}
		}
	}
	is(t, h.ask(200, "GET", "/api/v1/resources/queues/q/depth?limit=1", ""), "pending", n)
	is(t, at(t, h.ask(200, "GET", "/api/v1/resources/queues/q?limit=1", ""), "totals"), "total", n)

	const lagging = "/api/v1/consumer-groups/lagging?minLagSeconds=0"
	all, _ := h.ask(200, "GET", lagging, "").([]any)
	page := h.do("GET", lagging+"&limit=2&offset=5000", "")
	var rows []any
	if err := json.Unmarshal([]byte(page.body), &rows); err != nil || len(rows) != 2 || len(all) != n || page.header.Get("X-Total-Count") != fmt.Sprint(n) {
		t.Fatalf("%d rows in all; a page: %v %s", len(all), page.header, page.body)
	}
	is(t, rows[1], "partition_name", at(t, all, 5001, "partition_name"))
	h.refusedFor("offset", "GET", lagging+"&offset=1000000", "")
}

func TestListingsOfQueuesAndGroupsHonourTheirParameters(t *testing.T) {
	h := served(t)
	for _, queue := range []string{"a.x", "b.y", "b.z"} {
		h.push(queue, "m")
		h.pop(queue, "consumerGroup=g&subscriptionMode=all")
	}
	for path, want := range map[string]string{
		"/api/v1/resources/queues?namespace=b&limit=1&offset=1": `"name":"b.z"`,
		"/api/v1/resources/queues?task=y":                       `"name":"b.y"`,
		"/api/v1/resources/namespaces?offset=1":                 `"namespace":"b"`,
		"/api/v1/resources/tasks?limit=1":                       `"task":"x"`,
		"/api/v1/resources/partitions?limit=1&offset=1":         `"queue":"b.y"`,
		"/api/v1/status/queues?limit=1&offset=2":                `"name":"b.z"`,
		"/api/v1/consumer-groups?limit=1&offset=1":              `"queueName":"b.y"`,
	} {
		key, _, _ := strings.Cut(want, ":")
		if got := h.do("GET", path, "").body; !strings.Contains(got, want) || strings.Count(got, key) != 1 {
			t.Errorf("%s: %s, want only %s", path, got, want)
		}
	}
	keys(t, h.ask(200, "GET", "/api/v1/consumer-groups/g", ""), "a.x b.y b.z")
}

func TestLongResponsesOfAcksAndTransactionsAreComplete(t *testing.T) {
	const n = 2 * data.StreamedItems
	h := served(t)
	items, acks := make([]string, n), make([]string, n)
	for i := range n {
		items[i] = fmt.Sprintf(`{"queue":"q","transactionId":"%0200d"}`, i)
		acks[i] = fmt.Sprintf(`{"partitionId":"none","transactionId":"%0200d"}`, i)
	}
	last := fmt.Sprintf("%0200d", n-1)
	done := h.ask(200, "POST", "/api/v1/transaction", `{"operations":[{"type":"push","items":[`+strings.Join(items, ",")+`]}]}`)
	keys(t, done, "transactionId success results")
	is(t, at(t, done, "results", n-1), "transactionId", last)
	is(t, at(t, h.ask(200, "POST", "/api/v1/ack/batch", `{"acknowledgments":[`+strings.Join(acks, ",")+`]}`), n-1), "transactionId", last)
}

func TestAResponseThatFailsHalfwayDoesNotLookComplete(t *testing.T) {
	h := served(t)
	fails := func(chunks int) *fasthttp.Response {
		var ctx fasthttp.RequestCtx
		ctx.Init2(h.dial(), nil, false)
		r := &httpx.Request{Ctx: &ctx, Server: h.server.core}
		r.Stream("listing", func(_ context.Context, o *httpx.Output) error {
			o.Text("[")
			err := httpx.EncodeEach(o, make([]int, chunks), func(*int) string { return strings.Repeat("x", httpx.StreamChunk) })
			return errors.Join(err, errors.New("the disk failed"))
		})
		return &ctx.Response
	}
	if early := fails(1); early.StatusCode() != http.StatusInternalServerError {
		t.Errorf("a failure before the first chunk: status %d", early.StatusCode())
	}
	late := fails(3)
	if n, err := io.Copy(io.Discard, late.BodyStream()); err == nil || n < httpx.StreamChunk {
		t.Errorf("a failure after the first chunk: %d bytes, error %v", n, err)
	}
	if err := late.CloseBodyStream(); err != nil {
		t.Error(err)
	}
}

func TestAnIOErrorThatSaysNotFoundIs500(t *testing.T) {
	h := served(t)
	for want, failure := range map[int]error{
		http.StatusInternalServerError: &fs.PathError{Op: "read", Path: "segments/7", Err: errors.New("sector not found")},
		http.StatusNotFound:            fmt.Errorf("listing: %w", &engine.Refusal{Code: engine.CodeNotFound, Text: "no such queue"}),
	} {
		r := &httpx.Request{Ctx: &fasthttp.RequestCtx{}, Server: h.server.core}
		r.Stream("listing", func(context.Context, *httpx.Output) error { return failure })
		if got := r.Ctx.Response.StatusCode(); got != want {
			t.Errorf("%v: status %d, want %d", failure, got, want)
		}
	}
}
