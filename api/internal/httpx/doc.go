// Package httpx is the layer between fasthttp and the handlers. It routes a request (route.go), checks its
// origin, token and tenant (guard.go), decodes its body (decode.go), and writes what the handler returns
// (handler.go). It alone maps errors to HTTP statuses (errors.go).
//
// # Where to start
//
//   - How a route is declared and answered: Table.Add in route.go is called beside each handler, and Answer in
//     handler.go writes what the handler returns.
//   - How a token is kept to its queues: the Scoping in the route's declaration says how, Request.withinScope in
//     scope.go checks the path, and Scanner.QueuesOf in internal/store/scan.go filters listings.
//   - How a misspelled member is refused: decoders report what they skip to Place.Ignore in warn.go, and
//     Vocabulary.Explain in spellingexplain.go compares it with the names in api/openapi.json.
//   - How an administrative change is recorded: an Audit in its declaration marks the route, and Request.serveAudited
//     in audit.go makes the entry.
//   - How an SQS request gets its route, token and shape of errors: Dialect in dialect.go is what the HTTP layer
//     asks, and API.Route in api/internal/sqs/sqs.go begins the translation.
package httpx
