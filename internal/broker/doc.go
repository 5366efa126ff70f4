// Package broker connects the services of one data directory, starts their background jobs and stops them. It knows
// nothing of HTTP, whose handlers call the services in the fields of [Broker].
//
// Requests return once their changes are durable, except within a [CommitBatch]. Times are in
// microseconds and come from Config.Now. If Config.Wall is set too, they are steady times unless their
// comments say otherwise, and [Clock] converts them.
package broker
