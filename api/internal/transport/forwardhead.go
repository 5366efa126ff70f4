package transport

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// The headers that members add. The leader reads them only on forwarded connections, and a
// client's headers of these names are not passed on.
const (
	clientHeader   = "X-Queen-Client"
	timeLeftHeader = "X-Queen-Time-Left" // milliseconds
	waitLeftHeader = "X-Queen-Wait-Left" // milliseconds
	tokenHeader    = "X-Queen-Token"     // a TokenCheck

	// AdoptsHeader in a response says that the leader has read tokenHeader. A follower of 0.4.0 asks for that.
	AdoptsHeader = "X-Queen-Adopts"

	// CodeHeader repeats the code of an error response, so that the forwarder need not parse it. It also tells a
	// client that the error is not a proxy's.
	CodeHeader = "X-Queen-Code"
)

// TokenCheck says what the forwarding member has done with a request's token.
type TokenCheck string

// The values of TokenCheck.
const (
	TokenUntold   TokenCheck = "" // the request has none
	TokenUnread   TokenCheck = "unread"
	TokenVerified TokenCheck = "verified"
)

// Origin is what the leader cannot learn from the request itself. Times travel as durations,
// because the members' clocks differ.
type Origin struct {
	Client   netip.Addr
	TimeLeft time.Duration // until the request's deadline
	WaitLeft time.Duration // of a long poll
	Token    TokenCheck
}

// OriginOf reads the headers of a forwarded request.
func OriginOf(h *fasthttp.RequestHeader) Origin {
	client, _ := netip.ParseAddr(string(h.Peek(clientHeader))) //nolint:errcheck // the zero address means unknown
	return Origin{
		Client: client, TimeLeft: millis(h.Peek(timeLeftHeader)), WaitLeft: millis(h.Peek(waitLeftHeader)),
		Token: TokenCheck(h.Peek(tokenHeader)),
	}
}

// millis parses a duration of at most an hour. It returns 0 for anything else.
func millis(text []byte) time.Duration {
	n, err := fasthttp.ParseUint(text)
	if err != nil || n > int(time.Hour.Milliseconds()) {
		return 0
	}
	return time.Duration(n) * time.Millisecond
}

// passedOn reports whether the leader gets a header of the client. These are all that the API
// reads, apart from those about the connection and the body's encoding, which end at this member.
// A list keeps a client from influencing the framing on a connection that it shares with others.
func passedOn(name []byte) bool {
	switch string(name) {
	case "Authorization", "X-Queen-Tenant", "X-Queen-Audit", "If-Match", "If-None-Match",
		"Origin", "Referer", "User-Agent", "Accept-Language", "Sec-Fetch-Site", "Sec-Fetch-Mode", "Sec-Purpose",
		"Via", "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto":
		return true
	}
	return false
}

// passedBack reports whether the client gets a header of the leader's response.
func passedBack(name []byte) bool {
	switch string(name) {
	case "Connection", "Content-Length", "Transfer-Encoding", "Date", CodeHeader, AdoptsHeader:
		return false
	}
	return true
}

// appendHead appends the head of the request as the leader gets it.
func (x *Exchange) appendHead(dst []byte) []byte {
	h := &x.Ctx.Request.Header
	dst = append(append(dst, x.Method...), ' ')
	dst = append(append(dst, h.RequestURI()...), " HTTP/1.1\r\nHost: "...)
	dst = append(dst, h.Host()...)
	if len(h.Host()) == 0 { // HTTP/1.0 needs none
		dst = append(dst, "localhost"...)
	}
	for name, value := range h.All() {
		if passedOn(name) && (x.Authorization == "" || string(name) != "Authorization") {
			dst = append(append(dst, "\r\n"...), name...)
			dst = append(append(dst, ": "...), value...)
		}
	}
	if x.Authorization != "" {
		dst = append(append(dst, "\r\nAuthorization: "...), x.Authorization...)
	}
	dst = append(dst, x.Lines...)
	if x.Token != TokenUntold {
		dst = append(append(dst, "\r\n"+tokenHeader+": "...), x.Token...)
	}
	dst = append(append(dst, "\r\nX-Request-Id: "...), x.ID...)
	dst = x.Client.AppendTo(append(dst, "\r\n"+clientHeader+": "...))
	dst = strconv.AppendInt(append(dst, "\r\n"+timeLeftHeader+": "...), roundUp(x.TimeLeft), 10)
	if x.WaitLeft > 0 {
		dst = strconv.AppendInt(append(dst, "\r\n"+waitLeftHeader+": "...), roundUp(x.WaitLeft), 10)
	}
	dst = strconv.AppendInt(append(dst, "\r\nContent-Length: "...), int64(len(x.Ctx.PostBody())), 10)
	return append(dst, "\r\n\r\n"...)
}

func roundUp(d time.Duration) (ms int64) { return max(d+time.Millisecond-1, 0).Milliseconds() }
