package transport

import (
	"bufio"
	"bytes"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
)

// Whatever head a client sends, the leader must read exactly one request with the member's own
// values, because the connection is shared with other clients.
func FuzzForwardedHead(f *testing.F) {
	f.Add("GET /a?b=c HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer t\r\n\r\n")
	f.Add("POST / HTTP/1.0\r\nX-Queen-Client: 192.0.2.1\r\nX-Queen-Wait-Left: 5\r\nContent-Length: 7\r\n\r\n")
	f.Add("POST / HTTP/1.1\r\nHost: x\r\nVia: a\r\n Content-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n")
	f.Fuzz(func(t *testing.T, head string) {
		want := Origin{Client: netip.MustParseAddr("2001:db8::1"), TimeLeft: 1500 * time.Millisecond}
		x := Exchange{Origin: want, Ctx: &fasthttp.RequestCtx{}, Method: "POST", ID: "id"}
		if x.Ctx.Request.Header.Read(bufio.NewReader(strings.NewReader(head))) != nil {
			return
		}
		if forged := OriginOf(&x.Ctx.Request.Header); forged.TimeLeft < 0 || forged.WaitLeft < 0 {
			t.Fatalf("read %+v", forged)
		}
		x.Ctx.Request.SetBodyString("{}")
		sent := x.appendHead(nil)
		in := bufio.NewReaderSize(bytes.NewReader(sent), 2*len(sent))
		var got fasthttp.RequestHeader
		if got.Read(in) != nil {
			return // the leader responds 400 and closes the connection
		}
		if in.Buffered() > 0 || got.ContentLength() != 2 || OriginOf(&got) != want {
			t.Fatalf("%q became %q", head, sent)
		}
	})
}
