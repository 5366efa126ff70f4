// Package peers implements [load.System] for everything that bench measures: queend itself, the
// floor (an HTTP server that only appends and syncs), NATS with and without JetStream, the streams
// of Valkey or Redis, PostgreSQL, BullMQ, Celery, River and DBOS on those, and Restate. To add a
// system, list its constructor in [Makers].
package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"queend/bench/internal/load"
)

// Factory holds the settings that all systems of a run are created with.
type Factory struct {
	Binary  string // the broker
	Before  string // an older broker to compare with; empty for none
	Profile string // kind of profile the broker writes: cpu, mem, ...; empty for none
	NodeDir string // directory of driver.mjs and its packages
}

// maker describes a system on dir that is not started yet.
type maker func(w *Factory, dir string, s load.Shape) (load.System, error)

// Makers maps the name of a system to its constructor.
var Makers = map[string]maker{
	"queend":           newQueend,
	clientName:         newQueendClient,
	sqsName:            newQueendSQS,
	BeforeName:         newBefore,
	"queend-ephemeral": ephemeralMailboxes.newSystem,
	"queend-durable":   durableMailboxes.newSystem,
	"nats-core":        newNATSCalls,
	"floor":            newFloor,
	"nats-always":      newNATSAlways,
	"nats-always-atomic": func(_ *Factory, dir string, s load.Shape) (load.System, error) {
		return newNATS(dir, natsAtomic)
	},
	"nats-default": func(_ *Factory, dir string, s load.Shape) (load.System, error) {
		return newNATS(dir, natsDefault)
	},
	"queend-3": func(w *Factory, dir string, s load.Shape) (load.System, error) {
		return newQueendCluster(w, dir, s, "leader")
	},
	"queend-3-follower": func(w *Factory, dir string, s load.Shape) (load.System, error) {
		return newQueendCluster(w, dir, s, "follower")
	},
	"nats-3": func(_ *Factory, dir string, s load.Shape) (load.System, error) {
		return newNATSCluster(dir, natsAlways)
	},
	"nats-3-atomic": func(_ *Factory, dir string, s load.Shape) (load.System, error) {
		return newNATSCluster(dir, natsAtomic)
	},
	"nats-3-confirmed": func(_ *Factory, dir string, s load.Shape) (load.System, error) { return newNATSCluster(dir, natsSure) },
	"queend-node":      withDriver(newQueend, nodeDriver("queend")),
	"bullmq":           withDriver(newRedis, nodeDriver("bullmq")),
	"restate":          withDriver(newRestate, engineDriver("restate")),
	"dbos":             withDriver(newDBOS, engineDriver("dbos")),
	"queend-python":    withDriver(newQueend, pythonDriver("queend")),
	"queend-asyncio":   withDriver(newQueend, pythonDriver("asyncio")),
	"celery":           withDriver(newRedis, pythonDriver("celery")),
	"queend-go":        withDriver(newQueend, goDriver("queend")),
	"river":            withDriver(newPostgres, goDriver("river")),
	RedisName:          newRedis,
	"postgres":         newPostgres,
}

// Supports returns an error if the named system would ignore or mishandle a part of the load.
func Supports(name string, s load.Shape) error {
	size := s.PayloadSize()
	hashes := name == RedisName || name == "nats-always"
	configured := s.Options != nil || s.Jobs || s.DedupOff
	expires := hashes || name == "queend" || name == BeforeName || name == clientName
	worksOnJobs := name == "queend" && s.Jobs && s.Result > 0
	switch {
	case size < load.MinPayloadBytes || size > load.MaxPayloadBytes:
		return fmt.Errorf("a payload must have %d to %d bytes", load.MinPayloadBytes, load.MaxPayloadBytes)
	case s.FailPct > 0 && !worksOnJobs:
		return errors.New("fail_pct applies only to queend, with jobs and a result")
	case s.Throttled > 0 && s.FailPct == 0:
		return errors.New("throttled needs fail_pct")
	case s.Streams != 0 && !hashes:
		return fmt.Errorf("streams do not apply to %s", name)
	case s.Streams != 0 && s.Streams < s.Consumers:
		return errors.New("each consumer needs a stream")
	case s.WindowSeconds > 0 && !expires:
		return fmt.Errorf("window_seconds does not apply to %s", name)
	case s.WindowSeconds > 0 && configured:
		return errors.New("window_seconds excludes options, jobs and dedup_off")
	case s.Queues > 0 && !strings.HasPrefix(name, "queend"):
		return fmt.Errorf("queues do not apply to %s", name)
	case name == "queend" || name == BeforeName:
		return nil
	case s.Orders > 0 || s.HashedNames || s.LimitMB > 0:
		return fmt.Errorf("orders, hashed_names and limit_mb do not apply to %s", name)
	case name == sqsName && (s.Pools || s.Policy != nil || s.Options != nil):
		return fmt.Errorf("pools, policy and options do not apply to %s", name)
	case (s.Jobs || s.Policy != nil || s.Options != nil) && !strings.HasPrefix(name, "queend"):
		return fmt.Errorf("jobs, policy and options do not apply to %s", name)
	case s.SDK || s.Keys || s.DelayMS > 0 || s.Bucket:
		return fmt.Errorf("sdk, keys, delay_ms and bucket do not apply to %s", name)
	case size == load.PayloadBytes, len(s.Callers) > 0, name == "floor", name == RedisName && size < load.PayloadBytes:
		return nil
	}
	return fmt.Errorf("%s cannot be measured with payloads of %d bytes", name, size)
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
var _ = []load.Settler{(*queendConsumer)(nil), (*natsConsumer)(nil), (*redisConsumer)(nil), (*clientConsumer)(nil)}
