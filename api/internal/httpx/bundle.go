package httpx

import (
	"queend/api/internal/transport"
	"queend/internal/engine"
)

// BundlePool returns the connections to the leader if this server follows one that takes bundles, or nil.
func (s *Server) BundlePool() *transport.LeaderPool {
	m := s.Member.Load()
	if m == nil {
		return nil
	}
	route := m.Route()
	if route.Broker != nil || route.Leader == 0 {
		return nil
	}
	if p := m.poolFor(route); p.TakesBundles() {
		return p
	}
	return nil
}

// FitsBundle reports whether r, whose body has the given length, may travel in a bundle. Only pushes do. A pop
// needs a connection of its own to pass on a hang-up, and acks alternate with pops on theirs.
func (r *Request) FitsBundle(length int) bool {
	return r.Route.Operation == "push" && length <= transport.BundledBodyBytes
}

// AddTo copies r into a bundle.
func (r *Request) AddTo(b *transport.Bundle) {
	b.Add(transport.Exchange{
		Origin: transport.Origin{Client: r.PeerAddress(), Token: r.tokenCheck()},
		Ctx:    r.Ctx, Method: r.Route.Method, ID: r.ID(),
	})
}

// AnswerFrom sets the response to request i of a bundle, which the leader has not declined.
func (r *Request) AnswerFrom(b *transport.Bundle, i int) {
	r.Server.Metrics.CountForwarded()
	var err error
	if r.Code, err = b.Answer(i, &r.Ctx.Response); err != nil {
		r.Refuse(answerLost(err), r.Route.Operation)
	}
}

func answerLost(err error) error {
	return &engine.Refusal{Code: engine.CodeOutcomeUnknown, Text: "the request may have been carried out: " + err.Error()}
}

// MarkForwarded makes r a request that another member has passed on, and reads what that member says about it.
func (r *Request) MarkForwarded() {
	r.Forwarded, r.origin = true, transport.OriginOf(&r.Ctx.Request.Header)
}
