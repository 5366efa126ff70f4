package peers

import (
	"fmt"
	"os"
	"path/filepath"

	"queend/bench/internal/load"
)

func newQueendPython(w *Factory, dir string, s load.Shape) (load.System, error) {
	server, err := newQueend(w, dir, s)
	if err != nil {
		return nil, err
	}
	return withPython(w, server, "queend", "the broker with QUEEN_FSYNC=always, which syncs every claim and ack "+
		"before it responds; the queue has the options of `queue configure -jobs`; the worker is that of "+
		"clients/python, with threads")
}

func newCelery(w *Factory, dir string, s load.Shape) (load.System, error) {
	server, err := newRedis(w, dir, s)
	if err != nil {
		return nil, err
	}
	product, _ := RedisProgram()
	d, err := withPython(w, server, "celery", "the server is "+product+" with appendfsync always, no snapshots and "+
		"no rewrite of the file; one worker with the solo pool, which prefetches as many jobs as the row has "+
		"consumers, with late acks and without results, events or gossip")
	return pushingDriver{d}, err
}

// withPython finds the driver and its Python in the checkout that has the driver of the Node.js workers.
func withPython(w *Factory, server load.System, library, promise string) (*driverSystem, error) {
	root := filepath.Join(w.NodeDir, "../..")
	program := filepath.Join(root, "bin/bench-python/bin/python")
	if _, err := os.Stat(program); err != nil {
		return nil, &load.MissingError{Why: fmt.Sprintf("%v (make bin/bench-python installs it)", err)}
	}
	return &driverSystem{
		System: server, library: library, promise: promise,
		program: program, script: filepath.Join(root, "bench/python/driver.py"),
		env: []string{"PYTHONPATH=" + filepath.Join(root, "clients/python"), "PYTHONDONTWRITEBYTECODE=1"},
	}, nil
}
