// Package peers implements [load.System] for everything that bench measures: queend itself, the
// floor (an HTTP server that only appends and syncs), NATS JetStream, Redis Streams and
// PostgreSQL. To add a system, write its constructor and list it in [Makers].
package peers

import (
	"context"

	"queend/bench/internal/load"
)

// Factory holds the settings that all systems of a run are created with.
type Factory struct {
	Binary  string // the broker
	Before  string // an older broker to compare with; empty for none
	Profile string // kind of profile the broker writes: cpu, mem, ...; empty for none
}

// Makers maps the name of a system to its constructor.
var Makers = map[string]func(w *Factory, dir string, s load.Shape) (load.System, error){
	"queend":                 newQueend,
	BeforeName:               newBefore,
	"floor":                  newFloor,
	"nats-always":            func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newNATS(dir, natsAlways) },
	"nats-always-atomic":     func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newNATS(dir, natsAtomic) },
	"nats-always-confirmed":  func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newNATS(dir, natsSure) },
	"nats-always-one-stream": func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newNATS(dir, natsOne) },
	"nats-default":           func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newNATS(dir, natsDefault) },
	"redis-always":           func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newRedis(dir) },
	"postgres":               func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newPostgres(dir) },
}

// Start creates the named system on dir and starts it.
func (w *Factory) Start(ctx context.Context, name, dir string, s load.Shape) (*load.Fixture, error) {
	sys, err := Makers[name](w, dir, s)
	if err != nil {
		return nil, err
	}
	return load.NewFixture(ctx, sys, name, dir, s)
}

// The load generator finds Settle by a type assertion, so check here that it would succeed.
var _ = []load.Settler{(*queendConsumer)(nil), (*natsConsumer)(nil), (*redisConsumer)(nil)}
