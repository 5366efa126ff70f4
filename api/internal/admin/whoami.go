package admin

import (
	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

// Identity is the response to GET /api/v1/whoami.
type Identity struct {
	Tokens  bool           `json:"tokensEnabled"`
	Subject *string        `json:"subject"`
	Roles   []string       `json:"roles"`
	Queues  *[]string      `json:"queues"` // null: every queue
	Expires *httpx.Instant `json:"expiresAt"`
}

var _ = Routes.Add("GET /api/v1/whoami", httpx.AnyToken, httpx.NoQueues, httpx.Plain(whoAmI), httpx.DuringBoot)

func whoAmI(r *httpx.Request) {
	c, who := &r.Caller, Identity{Roles: []string{"admin"}}
	if a := r.Server.Auth; a != nil {
		who = Identity{Tokens: true, Subject: c.Subject, Roles: append([]string{}, a.Tokens.Names(c.Roles)...)}
	}
	if c.Queues.Limited() {
		who.Queues = new(c.Queues.Patterns())
	}
	if !c.Expires.IsZero() {
		who.Expires = new(httpx.Instant(c.Expires.UnixMicro()))
	}
	r.Respond(fasthttp.StatusOK, who)
}
