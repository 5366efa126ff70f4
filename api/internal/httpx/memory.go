package httpx

import (
	"context"
	"runtime/debug"

	"queend/internal/engine"
	"queend/internal/membudget"
)

const (
	// readBudgetBytes is the memory for all reads and responses, unless the process has less than eight times as much.
	readBudgetBytes = 256 << 20

	// What a route that reads is charged in advance, for its rows and the chunks of its response. Messages come on top.
	readingBytes = 2 * StreamChunk
	bulkyBytes   = 16 << 20
)

var errNoMemory = &engine.Refusal{Code: engine.CodeOverloaded, Text: "too many large reads and responses at once"}

func (s *Server) newReadBudget() *membudget.Budget {
	size := min(readBudgetBytes, debug.SetMemoryLimit(-1)/8) // this only reads GOMEMLIMIT
	if s.MemoryBytes > 0 {
		size = min(size, s.MemoryBytes/8)
	}
	return membudget.New(size, s.Bodies.Hold, errNoMemory, s.stopping)
}

// Metered returns a context with which the broker charges the request for the messages that it reads.
func (r *Request) Metered(ctx context.Context) context.Context { return membudget.With(ctx, r.Memory) }

// Reserve charges the request for memory before it changes anything. It returns false if it has written an error or
// set MustWait.
func (r *Request) Reserve(bytes int64) bool {
	if r.Batch != nil || r.LoopConn != nil {
		r.MustWait = !r.Memory.Try(bytes)
		return !r.MustWait
	}
	err := r.Memory.Take(bytes)
	if err != nil {
		r.Refuse(err, r.Route.Operation)
	}
	return err == nil
}

// reserveForRoute is Reserve for what any request of the route may need. Those that an operator needs in an overload
// never wait, and the handlers within a commit batch know better.
func (r *Request) reserveForRoute() bool {
	switch {
	case r.Route.Is(Bulky):
		return r.Reserve(bulkyBytes)
	case r.Route.ReadsOnly() && r.Batch == nil && !r.Route.Is(FastPath|DuringBoot|Steers):
		return r.Reserve(readingBytes)
	}
	return true
}

// KeepResponse ends the charge for all but a response of some size, which lasts until that is written.
func (r *Request) KeepResponse(bytes int) {
	if r.Route != nil && r.Route.Is(Claims) {
		bytes *= 2 // the messages stay too, in case the claim has to be undone
	}
	r.Memory.Keep(int64(bytes))
}
