package data

import (
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"gotest.tools/v3/assert"

	"queend"
	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/queue/consume"
	"queend/segment"
	"queend/test/harness"
)

func TestAMessageIsEncodedTheSameAfterAnyOther(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 3))
	res := &consume.PopResult{Group: "g", LeaseID: queend.ID{7}}
	for range 200 {
		part := byte(1 + rnd.IntN(2))
		m := consume.Delivered{
			Message: &segment.Message{
				Offset: queend.Offset(rnd.IntN(100)), Time: 1700000000_000000 + rnd.Int64N(2), ID: queend.ID{byte(rnd.IntN(256))},
				TxnID: []byte("t"), Payload: []byte(`{"a":1}`),
			},
			DeliveredFrom: &consume.DeliveredFrom{Queue: "q", Partition: strings.Repeat("p", int(part)), PartitionUUID: queend.ID{part}, Attempt: 1 + rnd.IntN(2)},
		}
		if rnd.IntN(3) == 0 {
			m.Headers = []byte(`{"h":"` + strings.Repeat("x", rnd.IntN(100)) + `"}`)
		}
		res.Messages = append(res.Messages, m)
	}
	whole := string(appendPop(nil, broker.Clock{}, &consume.PopRequest{Queue: "q"}, res))
	var each []string
	for i := range res.Messages {
		var first previousMessage
		each = append(each, string(first.appendDelivered(nil, &res.Messages[i], res)))
	}
	if want := `"messages":[` + strings.Join(each, ",") + `],`; !strings.Contains(whole, want) {
		t.Fatalf("got %s\nwant in it %s", whole, want)
	}
}

// A pop without wait can still have to wait for another pop's read (R12), and what it then takes with
// autoAck cannot be released again.
func TestR11_APopThatMayWaitCanAskWhetherItsClientHasLeft(t *testing.T) {
	for _, query := range []string{"wait=true", "autoAck=true", "commitOnDelivery=true"} {
		t.Run(query, func(t *testing.T) {
			server, client := connect(t)
			var ctx fasthttp.RequestCtx
			ctx.Init2(server, nil, false)
			ctx.QueryArgs().Parse(query)
			var req consume.PopRequest
			readPop(&httpx.Request{Ctx: &ctx, Query: httpx.Query{Args: ctx.QueryArgs()}}, &req)

			assert.Assert(t, req.StillThere != nil && req.StillThere())
			assert.NilError(t, client.Close())
			gone := func() bool { return !req.StillThere() }
			harness.Await(t, 10*time.Second, time.Millisecond, "the disconnect is noticed", gone)
		})
	}
}

// connect returns the two ends of a TCP connection. The caller closes the client's end.
func connect(t *testing.T) (server, client net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	assert.NilError(t, err)
	client, err = net.Dial("tcp", listener.Addr().String())
	assert.NilError(t, err)
	server, err = listener.Accept()
	assert.NilError(t, err)
	assert.NilError(t, listener.Close())
	t.Cleanup(func() { assert.Check(t, server.Close()) })
	return server, client
}
