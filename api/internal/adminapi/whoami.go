package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
)

var _ = Routes.Add("GET /api/v1/whoami", httpx.AnyToken, httpx.NoQueues, httpx.Answer("whoami", whoAmI),
	httpx.DuringBoot, httpx.Strict)

func whoAmI(_ context.Context, r *httpx.Request) (*wire.Identity, error) {
	c, who := &r.Caller, wire.Identity{Roles: []string{"admin"}}
	if a := r.Server.Auth; a != nil {
		who = wire.Identity{
			TokensEnabled: true, Subject: c.Subject, Roles: append([]string{}, a.Tokens.Names(c.Roles)...),
		}
	}
	if c.Queues.Limited() {
		who.Queues = new(c.Queues.Patterns())
	}
	if !c.Expires.IsZero() {
		who.ExpiresAt = new(wire.Instant(c.Expires.UnixMicro()))
	}
	return &who, nil
}
