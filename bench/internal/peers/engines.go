package peers

import (
	"context"
	"path/filepath"
	"sync"

	"queend/bench/internal/client"
	"queend/bench/internal/load"
	"queend/bench/internal/process"
)

// enginePackages is the directory below Factory.NodeDir that has Restate and DBOS.
const enginePackages = "engines/node_modules"

// restatePeer is the server of Restate. That asks the internet for its newest version at every start, so it and its
// driver run in a network namespace of their own.
type restatePeer struct {
	load.System // nil, because only a driver can put load on it

	process      *process.Process
	closeNetwork func()
}

func newRestate(w *Factory, dir string, s load.Shape) (load.System, error) {
	packages, err := filepath.Abs(filepath.Join(w.NodeDir, enginePackages))
	if err != nil {
		return nil, err
	}
	programs, err := filepath.Glob(filepath.Join(packages, "@restatedev/restate-server-linux-*/bin/restate-server"))
	if err != nil || len(programs) == 0 {
		return nil, &load.MissingError{Why: "npm has installed no server of Restate for this platform"}
	}
	network, err := process.NewNetwork()
	if err != nil {
		return nil, &load.MissingError{Why: "Restate must not reach the internet: " + err.Error()}
	}
	p := &process.Process{Dir: dir, Target: client.NewTarget(), Health: "/restate/health", Network: network}
	p.Args = func(port string) (string, []string, []string) {
		return programs[0], nil, append([]string{
			"RESTATE_BASE_DIR=" + p.DataDir(), "RESTATE_LISTEN_MODE=tcp", "RESTATE_BIND_IP=127.0.0.1",
			"RESTATE_ADVERTISED_HOST=127.0.0.1", "RESTATE_INGRESS__BIND_PORT=" + port,
			"RESTATE_LOG_FILTER=warn", "RESTATE_DISABLE_TELEMETRY=true", "DO_NOT_TRACK=1",
		}, s.Env...)
	}
	return &restatePeer{process: p, closeNetwork: sync.OnceFunc(network.Close)}, nil
}

func (r *restatePeer) Server() *process.Process { return r.process }

func (r *restatePeer) Ordered() bool { return false }

func (r *restatePeer) Close() { r.closeNetwork() }

func (r *restatePeer) durability() string {
	return "the server is one node of Restate, which syncs its log, without telemetry and with its defaults " +
		"unless the entry changes one"
}

// clear leaves the journals of earlier rounds, which Restate keeps for a day.
func (r *restatePeer) clear(context.Context) error { return nil }

// dbosPeer is PostgreSQL with the tables of DBOS.
type dbosPeer struct{ *postgresPeer }

func newDBOS(w *Factory, dir string, s load.Shape) (load.System, error) {
	server, err := newPostgres(w, dir, s)
	if err != nil {
		return nil, err
	}
	return dbosPeer{server.(*postgresPeer)}, nil
}

func (p dbosPeer) clear(ctx context.Context) error {
	return p.execute(ctx, "TRUNCATE dbos.workflow_status, dbos.operation_outputs CASCADE")
}
