package peers

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"queend/bench/internal/driver"
	"queend/bench/internal/load"
)

const (
	// stepLimit is how long a driver may take for one step of a round. A worker that misses a job would wait for ever.
	stepLimit = time.Minute

	checkedCalls = 200 // in a round; a look-up takes longer than most calls
	jobsAtOnce   = 20  // in a call that pushes or lists many
)

// Driven is a server together with a driver: a process that calls it through a client library. Package driver
// describes their protocol.
type Driven struct {
	driver.Hello
	driverServer
	shape   load.Shape
	program driverProgram
	rounds  int

	cmd       *exec.Cmd
	requests  io.Writer
	responses *json.Decoder
	stderr    bytes.Buffer
}

// driverServer is a server that a driver can use.
type driverServer interface {
	load.System
	// durability describes the settings with which every write is synced.
	durability() string
	// clear removes the jobs, timers and keys of a round.
	clear(ctx context.Context) error
}

// driverProgram is the command of a driver, without the address of its server.
type driverProgram struct {
	args  []string
	env   []string
	needs map[string]string // files that must exist, each with the target of make that creates it
}

func nodeDriver(library string) func(*Factory) driverProgram {
	return func(w *Factory) driverProgram {
		return driverProgram{
			args: []string{"node", filepath.Join(w.NodeDir, "driver.mjs"), library},
			needs: map[string]string{
				filepath.Join(w.NodeDir, "node_modules"):                  "deps-bench",
				filepath.Join(w.NodeDir, "../../clients/typescript/dist"): "clients",
			},
		}
	}
}

// engineDriver is the driver of a workflow engine, whose packages are installed apart from the others.
func engineDriver(engine string) func(*Factory) driverProgram {
	return func(w *Factory) driverProgram {
		return driverProgram{
			args:  []string{"node", filepath.Join(w.NodeDir, "driver.mjs"), "engines/" + engine},
			needs: map[string]string{filepath.Join(w.NodeDir, enginePackages): "deps-bench-engines"},
		}
	}
}

// pythonDriver finds the driver and its Python in the checkout that has the driver for Node.js.
func pythonDriver(library string) func(*Factory) driverProgram {
	return func(w *Factory) driverProgram {
		root := filepath.Join(w.NodeDir, "../..")
		python, dir := filepath.Join(root, "bin/bench-python/bin/python"), filepath.Join(root, "bench/python")
		modules := filepath.Join(root, "clients/python") + ":" + dir
		return driverProgram{
			args:  []string{python, filepath.Join(dir, "driver.py"), library},
			env:   []string{"PYTHONPATH=" + modules, "PYTHONDONTWRITEBYTECODE=1"},
			needs: map[string]string{python: "bin/bench-python"},
		}
	}
}

// goDriver is this program in another process, so that the CPU time of the calls is known.
func goDriver(library string) func(*Factory) driverProgram {
	return func(*Factory) driverProgram {
		return driverProgram{args: []string{"/proc/self/exe", driver.Command, library}}
	}
}

// withDriver returns the constructor of a server with a driver.
func withDriver(newServer maker, describe func(*Factory) driverProgram) maker {
	return func(w *Factory, dir string, s load.Shape) (load.System, error) {
		program := describe(w)
		for file, target := range program.needs {
			if _, err := os.Stat(file); err != nil {
				return nil, &load.MissingError{Why: fmt.Sprintf("%v (make %s creates it)", err, target)}
			}
		}
		if _, err := exec.LookPath(program.args[0]); err != nil {
			return nil, &load.MissingError{Why: err.Error()}
		}
		server, err := newServer(w, dir, s)
		if err != nil {
			return nil, err
		}
		return &Driven{driverServer: server.(driverServer), shape: s, program: program}, nil
	}
}

func (d *Driven) Promise() string { return d.durability() + "; " + d.Setup }

// Open stores what the load has beside the jobs of the rounds, and starts the driver.
func (d *Driven) Open(ctx context.Context, _ int) error {
	if broker, ok := d.driverServer.(*Queend); ok {
		if err := broker.fill(ctx); err != nil {
			return err
		}
	}
	return d.start(ctx)
}

// start starts the driver, which is killed when ctx ends.
func (d *Driven) start(ctx context.Context) error {
	addr, err := d.Server().Target.Wait(ctx)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, d.program.args[0], append(d.program.args[1:], addr)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), d.program.env...), &d.stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // its workers may be processes of their own
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	requests, inErr := cmd.StdinPipe()
	responses, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	d.stderr.Reset()
	if err := d.Server().Network.Do(cmd.Start); err != nil {
		return err
	}
	d.cmd, d.requests, d.responses = cmd, requests, json.NewDecoder(responses)
	return d.ask(nil, &d.Hello)
}

// Prepare removes what the last round has left, and lets the driver store what count calls need. It replaces a driver
// that has failed, so that one broken call does not void the others.
func (d *Driven) Prepare(ctx context.Context, call string, callers, count int) error {
	if d.cmd == nil {
		if err := d.start(ctx); err != nil {
			return err
		}
	}
	if err := d.clear(ctx); err != nil {
		return err
	}
	d.rounds++
	round := driver.Round{
		Call: call, Callers: callers, Count: count, Sample: checkedCalls, Batch: cmp.Or(d.shape.Batch, jobsAtOnce),
		Bytes: d.shape.PayloadSize(), Prefix: fmt.Sprintf("r%d-", d.rounds),
		Queue: Queue, Next: nextQueue, Shared: Queue,
	}
	if d.shape.Backlog > 0 {
		round.Shared = backlogQueue
	}
	if d.shape.Pools {
		round.Group, round.Pools = loadGroup, d.shape.Partitions
	}
	return d.ask(round, &struct{}{})
}

// Run lets the driver make the calls that it has prepared.
func (d *Driven) Run() (timing driver.Timing, err error) {
	err = d.ask(struct{}{}, &timing)
	return timing, err
}

// Check lets the driver verify the effect of those calls.
func (d *Driven) Check() error { return d.ask(struct{}{}, &struct{}{}) }

// ask sends a request, unless it is nil, and reads a response. After an error it ends the driver, and adds what that
// has printed.
func (d *Driven) ask(request, response any) (err error) {
	kill := d.cmd.Cancel
	watchdog := time.AfterFunc(stepLimit, func() { _ = kill() }) //nolint:errcheck // it may have exited
	if request != nil {
		err = json.NewEncoder(d.requests).Encode(request)
	}
	if err == nil {
		err = d.responses.Decode(response)
	}
	if !watchdog.Stop() {
		err = fmt.Errorf("no response within %v", stepLimit)
	}
	if err == nil {
		return nil
	}
	d.stop()
	return fmt.Errorf("the driver has failed: %w: %.3000s", err, d.stderr.String())
}

func (d *Driven) stop() {
	if d.cmd != nil {
		_ = d.cmd.Cancel() //nolint:errcheck // it may have exited
		_ = d.cmd.Wait()   //nolint:errcheck // it reports the kill
		d.cmd = nil
	}
}

func (d *Driven) Close() {
	d.stop()
	d.driverServer.Close()
}
