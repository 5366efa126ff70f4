package api

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/log"
)

// BenchmarkCorrectRequests measures valid requests from routing to the finished response, without a
// socket. None of them waits for the disk, so that the cost of the HTTP layer shows.
func BenchmarkCorrectRequests(b *testing.B) {
	s, err := New(Config{})
	if err != nil {
		b.Fatal(err)
	}
	opened, err := broker.Open(engine.Config{Dir: b.TempDir(), Now: s.core.Now, Sync: log.SyncNever, DiskHighPct: 100})
	if err != nil {
		b.Fatal(err)
	}
	s.Attach(opened)
	b.Cleanup(func() {
		if err := errors.Join(s.Shutdown(context.Background()), opened.Close(context.Background())); err != nil {
			b.Error(err)
		}
	})
	const item = `{"queue":"q","partition":"p","transactionId":"t","payload":{"order":17,"note":"a duplicate"}}`
	const ack = `"transactionId":"t","partitionId":"0199aa00-0000-7000-8000-000000000001","leaseId":"l","status":"completed"`
	for _, request := range [][4]string{
		{"push", "POST", "/api/v1/push", `{"items":[` + item + `]}`},
		{"push100", "POST", "/api/v1/push", `{"items":[` + strings.Repeat(item+",", 99) + item + `]}`},
		{"pop", "GET", "/api/v1/pop/queue/empty?batch=10&wait=false&timeout=30000&consumerGroup=g&subscriptionMode=all", ""},
		{"acks", "POST", "/api/v1/ack/batch", `{"consumerGroup":"g","acknowledgments":[` + strings.Repeat("{"+ack+"},", 9) + "{" + ack + `}]}`},
		{"transaction", "POST", "/api/v1/transaction", `{"operations":[{"type":"ack",` + ack + `},{"type":"push","items":[` + item + `]}]}`},
		{"getKey", "GET", "/api/v1/kv/n/k", ""},
		{"kv", "POST", "/api/v1/kv", `{"operations":[{"op":"put","ns":"n","key":"k","value":1,"forever":true,"expect":7}]}`},
	} {
		b.Run(request[0], func(b *testing.B) {
			var ctx fasthttp.RequestCtx
			ctx.Init(&fasthttp.Request{}, &net.TCPAddr{}, nil)
			ctx.Request.Header.SetMethod(request[1])
			ctx.Request.SetRequestURI(request[2])
			ctx.Request.SetBodyString(request[3])
			b.ReportAllocs()
			for b.Loop() {
				ctx.Response.Reset()
				r := &httpx.Request{Ctx: &ctx, Server: s.core, Query: httpx.Query{Args: ctx.QueryArgs()}}
				if r.AcceptHead(len(request[3]), r.FindRoute()) {
					r.Route.Serve(r)
				}
				r.Finish()
				if ctx.Response.StatusCode() >= 300 {
					b.Fatal(ctx.Response.String())
				}
			}
		})
	}
}
