package main

import "context"

// factory holds the settings that all systems of a run are created with.
type factory struct {
	binary  string // the broker
	before  string // an older broker to compare with; empty for none
	profile string // kind of profile the broker writes: cpu, mem, ...; empty for none
}

// makers maps the name of a system to its constructor.
var makers = map[string]func(w *factory, dir string, s shape) (system, error){
	"queend":                 newQueend,
	beforeName:               newBefore,
	"floor":                  newFloor,
	"nats-always":            func(_ *factory, dir string, s shape) (system, error) { return newNATS(dir, natsAlways) },
	"nats-always-atomic":     func(_ *factory, dir string, s shape) (system, error) { return newNATS(dir, natsAtomic) },
	"nats-always-confirmed":  func(_ *factory, dir string, s shape) (system, error) { return newNATS(dir, natsSure) },
	"nats-always-one-stream": func(_ *factory, dir string, s shape) (system, error) { return newNATS(dir, natsOne) },
	"nats-default":           func(_ *factory, dir string, s shape) (system, error) { return newNATS(dir, natsDefault) },
	"redis-always":           func(_ *factory, dir string, s shape) (system, error) { return newRedis(dir) },
	"postgres":               func(_ *factory, dir string, s shape) (system, error) { return newPostgres(dir) },
}

// start creates the named system on dir and starts it.
func (w *factory) start(ctx context.Context, name, dir string, s shape) (*fixture, error) {
	sys, err := makers[name](w, dir, s)
	if err != nil {
		return nil, err
	}
	return newFixture(ctx, sys, name, dir, s)
}
