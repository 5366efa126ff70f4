package adminapi

import (
	"context"

	"queend/api/internal/httpx"
)

type identity struct {
	Tokens  bool           `json:"tokensEnabled"`
	Subject *string        `json:"subject"`
	Roles   []string       `json:"roles"`
	Queues  *[]string      `json:"queues"` // null: every queue
	Expires *httpx.Instant `json:"expiresAt"`
}

var _ = Routes.Add("GET /api/v1/whoami", httpx.AnyToken, httpx.NoQueues, httpx.Answer("whoami", whoAmI),
	httpx.DuringBoot, httpx.Strict)

func whoAmI(_ context.Context, r *httpx.Request) (*identity, error) {
	c, who := &r.Caller, identity{Roles: []string{"admin"}}
	if a := r.Server.Auth; a != nil {
		who = identity{Tokens: true, Subject: c.Subject, Roles: append([]string{}, a.Tokens.Names(c.Roles)...)}
	}
	if c.Queues.Limited() {
		who.Queues = new(c.Queues.Patterns())
	}
	if !c.Expires.IsZero() {
		who.Expires = new(httpx.Instant(c.Expires.UnixMicro()))
	}
	return &who, nil
}
