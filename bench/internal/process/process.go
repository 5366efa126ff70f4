// Package process starts, pauses and kills the servers that bench measures, and reads their CPU
// time, memory and disk use from /proc and /sys. It works only on Linux.
package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"queend/bench/internal/cli"
	"queend/bench/internal/client"
)

// bootLimit is how long a process may take to become healthy.
const bootLimit = 2 * time.Minute

// stopLimit is how long a process may take to end. It allows for a checkpoint of millions of partitions.
const stopLimit = time.Minute

// Process runs a server on a directory that outlives it, so it can be restarted on the same
// data. Every start uses a new port.
type Process struct {
	Dir    string
	Target *client.Target
	Args   func(port string) (path string, args, env []string)
	Flags  []string                                    // command-line flags, for a broker
	Health string                                      // HTTP path that returns 200 when the server is ready
	Ready  func(ctx context.Context, addr string) bool // readiness check for a server without HTTP
	User   *syscall.Credential                         // user to run as; nil for the current one
	StopBy syscall.Signal                              // signal for a graceful stop; 0 means SIGTERM
	KillBy syscall.Signal                              // signal for an immediate stop; 0 means SIGKILL
	Tree   bool                                        // the server does its work in child processes

	// Network is the namespace of the server and of the requests for Health; nil for that of this program.
	Network *Network

	// A cluster has no process of its own (see NewCluster).
	Members []*Process
	choose  func(context.Context) (*Process, error)

	cmd    *exec.Cmd
	Exited chan struct{} // closed when the process has ended
}

// NewBroker describes a broker on dir that is not started yet.
func NewBroker(binary, dir string, env ...string) (*Process, error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(binary); err != nil {
		return nil, &cli.UsageError{Err: fmt.Errorf("-binary: %w (make build makes one)", err)}
	}
	env = append([]string{
		"QUEEN_BIND_ADDR=127.0.0.1", "QUEEN_DATA_DIR=" + filepath.Join(dir, "data"), "LOG_LEVEL=warn",
		// The machine may have a full disk of its own.
		"QUEEN_DISK_HIGH_PCT=99", "QUEEN_DISK_LOW_PCT=98",
	}, env...)
	p := &Process{Dir: dir, Target: client.NewTarget(), Health: "/health"}
	p.Args = func(port string) (string, []string, []string) { return binary, p.Flags, append(env, "PORT="+port) }
	return p, nil
}

// Start starts the process and waits until it is healthy. It tries another port if the chosen
// one was taken in the meantime.
func (p *Process) Start(ctx context.Context) error {
	if p.Members != nil {
		return p.startMembers(ctx)
	}
	var err error
	for range 4 {
		if err = p.launch(ctx); err == nil {
			return nil
		}
		if !strings.Contains(p.LogTail(5), "address already in use") {
			break
		}
	}
	return fmt.Errorf("starting %s: %w\n%s", p.Dir, err, p.LogTail(20))
}

// launch makes one attempt of start.
func (p *Process) launch(ctx context.Context) error {
	addr, err := p.Spawn()
	if err != nil {
		return err
	}
	for end := time.Now().Add(bootLimit); time.Now().Before(end); {
		select {
		case <-p.Exited:
			return errors.New("it ended during its start")
		case <-ctx.Done():
			p.Kill()
			return context.Cause(ctx)
		case <-time.After(2 * time.Millisecond):
		}
		if p.healthy(ctx, addr) {
			p.Target.Set(addr)
			return nil
		}
	}
	p.Kill()
	return errors.New("the process did not become healthy")
}

// healthy checks once whether the server is ready.
func (p *Process) healthy(ctx context.Context, addr string) bool {
	if p.Ready != nil {
		return p.Ready(ctx, addr)
	}
	var c *client.Conn
	err := p.Network.Do(func() (err error) {
		c, err = client.Dial(ctx, addr)
		return err
	})
	if err != nil {
		return false
	}
	defer c.Close()
	_ = c.Net.SetDeadline(time.Now().Add(2 * time.Second)) //nolint:errcheck // if it fails, so does the call
	status, _, err := c.Call("GET", p.Health, nil)
	return err == nil && status == 200
}

// Spawn starts the process without waiting for anything.
func (p *Process) Spawn() (addr string, err error) {
	port, err := freePort()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return "", err
	}
	log, err := os.OpenFile(p.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	defer log.Close() //nolint:errcheck // only the child writes to it
	path, args, env := p.Args(port)
	cmd := exec.Command(path, args...)
	cmd.Dir = p.Dir
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + p.Dir}, env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: p.User}
	if err := p.Network.Do(cmd.Start); err != nil {
		return "", err
	}
	p.cmd, p.Exited = cmd, make(chan struct{})
	go func(done chan struct{}) {
		defer close(done)
		_ = cmd.Wait() //nolint:errcheck // State reports how the process ended
	}(p.Exited)
	return "127.0.0.1:" + port, nil
}

// Kill ends the process as kill -9 does.
func (p *Process) Kill() { p.end(cmp.Or(p.KillBy, syscall.SIGKILL)) }

// Stop asks the process to end and waits for it.
func (p *Process) Stop() { p.end(cmp.Or(p.StopBy, syscall.SIGTERM)) }

// end sends the signal, withdraws the address from the clients, and waits until the process has
// exited.
func (p *Process) end(sig syscall.Signal) {
	for _, m := range p.Members {
		m.end(sig)
	}
	if p.cmd == nil {
		return
	}
	_ = p.cmd.Process.Signal(sig) //nolint:errcheck // it may have exited just now
	_ = p.Resume()                //nolint:errcheck // a paused process would not handle the signal
	p.Target.Set("")
	select {
	case <-p.Exited:
	case <-time.After(stopLimit):
		_ = p.cmd.Process.Kill() //nolint:errcheck // it may have exited just now
		<-p.Exited
	}
}

// Pause suspends the server, so that its background work does not take CPU time from the system
// being measured. A cluster would hold elections afterwards, so it is only left to become idle.
func (p *Process) Pause() error {
	if p.Members != nil {
		_, err := p.WaitIdle()
		return err
	}
	return p.signal(syscall.SIGSTOP)
}

func (p *Process) Resume() error { return p.signal(syscall.SIGCONT) }

// signal sends sig to all processes of the server.
func (p *Process) signal(sig syscall.Signal) error {
	for _, pid := range p.pids() {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}

func (p *Process) logPath() string { return filepath.Join(p.Dir, "process.log") }

// LogTail returns the last lines of the output of all starts. If the process has ended, it adds
// the exit status, because a process killed by a signal prints nothing.
func (p *Process) LogTail(lines int) string {
	if p.Members != nil {
		return p.memberLogs(lines)
	}
	text, err := os.ReadFile(p.logPath())
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	tail := all[max(0, len(all)-lines):]
	select {
	case <-p.Exited:
		tail = append(tail, "the process has ended: "+p.State().String())
	default:
	}
	return strings.Join(tail, "\n")
}

// promisedPorts are those of FreeAddresses. The system takes them for free until their members listen.
var promisedPorts sync.Map

// freePort returns a port that is neither in use nor promised.
func freePort() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close() //nolint:errcheck // never accepted a connection
	_, port, err := net.SplitHostPort(l.Addr().String())
	if _, promised := promisedPorts.Load(port); promised {
		return freePort()
	}
	return port, err
}

// DataDir is where the broker keeps its files.
func (p *Process) DataDir() string { return filepath.Join(p.Dir, "data") }

// State returns how the latest process ended. That process must have exited. For a cluster it
// is a member that has failed, if there is one.
func (p *Process) State() *os.ProcessState {
	for i, m := range p.Members {
		if !m.State().Success() || i == len(p.Members)-1 {
			return m.State()
		}
	}
	return p.cmd.ProcessState
}
