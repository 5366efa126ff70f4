package data

import (
	"cmp"
	"time"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
)

// pushTraits describes a push to the dispatcher of a cluster member.
func pushTraits(r *httpx.Request) httpx.Traits { return httpx.Traits{Timeout: r.Server.PushTimeout} }

// popTraits describes a pop. It leaves invalid parameters to the handler.
func popTraits(r *httpx.Request) httpx.Traits {
	q := httpx.Query{Args: r.Query.Args}
	asked := time.Duration(popTimeoutMS(&q)) * time.Millisecond
	t := httpx.Traits{Timeout: asked + r.Server.PushTimeout + popMargin, Leases: !autoAck(&q), Refuse: popFailed}
	if q.Bool("wait", false) {
		t.Wait, t.Abandon = cmp.Or(asked, r.Server.PushTimeout), abandonPoll
	}
	return t
}

// fetchTraits describes a fetch. It leaves an invalid body to the handler.
func fetchTraits(r *httpx.Request) httpx.Traits {
	var ms int64
	err := r.ReadBody(false, func(key string, v jsonscan.Value) error {
		if key != "maxWaitMs" {
			return nil
		}
		return httpx.ReadInt(key, v, &ms)
	})
	if err != nil {
		return httpx.Traits{}
	}
	wait := time.Duration(min(max(ms, 0), maxFetchWaitMS)) * time.Millisecond
	return httpx.Traits{Timeout: r.Server.StatementTimeout + wait, Wait: wait}
}
