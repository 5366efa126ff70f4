package peers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"queend/bench/internal/load"
)

// nodeName is the name of the broker with the worker of clients/typescript.
const nodeName = "queend-node"

func newQueendNode(w *Factory, dir string, s load.Shape) (load.System, error) {
	server, err := newQueend(w, dir, s)
	if err != nil {
		return nil, err
	}
	return withNode(w, server, "queend", "the broker with QUEEN_FSYNC=always, which syncs every claim and ack "+
		"before it responds; the queue has the options of `queue configure -jobs`; the worker is that of "+
		"clients/typescript")
}

func newBullMQ(w *Factory, dir string, s load.Shape) (load.System, error) {
	server, err := newRedis(w, dir, s)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(w.NodeDir, "node_modules", "bullmq")); err != nil {
		return nil, &load.MissingError{Why: fmt.Sprintf("%v (make bench installs BullMQ)", err)}
	}
	product, _ := RedisProgram()
	n, err := withNode(w, server, "bullmq", "the server is "+product+" with appendfsync always, no snapshots and no rewrite of the file; one Worker over ioredis, with removeOnComplete and otherwise the defaults")
	return pushingDriver{n}, err
}

func withNode(w *Factory, server load.System, library, promise string) (*driverSystem, error) {
	if _, err := exec.LookPath("node"); err != nil {
		return nil, &load.MissingError{Why: "Node.js is not installed"}
	}
	script := filepath.Join(w.NodeDir, "driver.mjs")
	if _, err := os.Stat(script); err != nil {
		return nil, &load.MissingError{Why: fmt.Sprintf("%v (-node names its directory)", err)}
	}
	if _, err := os.Stat(filepath.Join(w.NodeDir, "../../clients/typescript/dist")); err != nil {
		return nil, &load.MissingError{Why: fmt.Sprintf("%v (make clients builds it)", err)}
	}
	return &driverSystem{System: server, library: library, program: "node", script: script, promise: promise}, nil
}
