package httpx

// Handler serves the requests of a route.
type Handler struct{ Serve func(r *Request) }

// Plain returns a Handler for a function that reads the request and writes every response itself.
func Plain(serve func(r *Request)) Handler { return Handler{Serve: serve} }
