// Package broker is the public interface of the message broker. It knows nothing of HTTP.
//
// It is a thin layer: [Open] connects the internal packages, request and result types are aliases
// of theirs, and most methods forward to a method of the same name, whose comment has the details.
// For [Broker.Push], see go doc ./internal/queue/produce Service.Push.
//
// Requests return once their changes are durable, except within a [Turn]. Times are in
// microseconds and come from Config.Now. If Config.Wall is set too, they are steady times unless their
// comments say otherwise, and [Clock] converts them.
package broker
