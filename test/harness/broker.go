package harness

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// These timeouts are generous, because they only expire when something is broken.
const (
	startTimeout = 60 * time.Second
	stopTimeout  = 30 * time.Second
)

// Broker runs queend on a directory that outlives each process, so a test can stop or kill
// the broker and start it again on the same data. At most one process runs at a time. The
// settings may be changed between starts. Start, Spawn and Close must not run concurrently
// with other methods.
type Broker struct {
	Dir      string   // working directory and HOME of the process
	Data     string   // data directory; if empty, the broker uses its default under Dir
	LogPath  string   // receives standard output and standard error of every start
	Env      []string // NAME=value settings; the test's own environment is not inherited
	Defaults []string // settings that Env overrides, and that stay when a test replaces Env
	Tracer   []string // command that runs the broker as its only child, such as strace
	Launcher []string // command that replaces itself with the broker, such as nsenter
	Program  string   // replaces Binary if not empty
	Host     string   // IP address to listen on; if empty, 127.0.0.1
	MaxFiles int      // limit on open files; 0 keeps the current limit
	KeepPort bool     // restart on the same port instead of a new one

	// Spawn sets these to the address of the latest process.
	Addr string // host:port
	URL  string // http://host:port

	secret       string // QUEEN_RAFT_TOKEN of a member of a Cluster
	port         string
	reservations []io.Closer // of the current port and the previous ones, oldest first
	cmd          *exec.Cmd
	exited       chan struct{} // closed when cmd has exited
}

// New returns a broker that keeps its files in dir and is not started yet. The caller must
// call Close.
func New(dir string, env ...string) *Broker {
	return &Broker{Dir: dir, Data: filepath.Join(dir, "data"), LogPath: filepath.Join(dir, "broker.log"), Env: env}
}

// ForTest is New with a temporary directory. When the test ends, it closes the broker and, if
// the test has failed, prints the end of the broker's log.
func ForTest(t testing.TB, env ...string) *Broker {
	t.Helper()
	if err := trackSources(); err != nil {
		t.Fatal(err)
	}
	b := New(t.TempDir(), env...)
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("log of the broker:\n%s", b.LogTail(25))
		}
	})
	return b
}

// Start starts a process and waits until /health returns 200. It tries another port if an
// unrelated program has taken the reserved one.
func (b *Broker) Start() (err error) {
	for range 4 {
		if err = b.Spawn(); err != nil {
			return err
		}
		if err = b.waitHealthy(); err == nil {
			return nil
		}
		if !strings.Contains(b.LogTail(10), "address already in use") {
			break
		}
		b.port = ""
	}
	return fmt.Errorf("%w\n%s", err, b.LogTail(40))
}

func (b *Broker) waitHealthy() error {
	client := http.Client{Timeout: stopTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for end := time.Now().Add(startTimeout); time.Now().Before(end); {
		if b.Wait(5 * time.Millisecond) {
			return errors.New("the broker exited during startup")
		}
		resp, err := client.Get(b.URL + "/health")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			return nil
		}
	}
	b.Kill()
	return errors.New("the broker did not become healthy")
}

// Spawn starts a process and returns without waiting for it to listen.
func (b *Broker) Spawn() (err error) {
	if b.port == "" || !b.KeepPort {
		if err := b.nextPort(); err != nil {
			return err
		}
	}
	cmd, err := b.command()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(b.LogPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	b.cmd, b.exited = cmd, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() //nolint:errcheck // State reports how the process ended
	}()
	return nil
}

// nextPort moves the broker to a new port. The last few ports stay reserved, so that a client
// with an outdated address cannot reach the broker of another test.
func (b *Broker) nextPort() error {
	const keep = 8
	port, reservation, err := reservePort()
	if err != nil {
		return err
	}
	b.port, b.Addr, b.URL = port, b.host()+":"+port, "http://"+b.host()+":"+port
	if b.reservations = append(b.reservations, reservation); len(b.reservations) > keep {
		err = b.reservations[0].Close()
		b.reservations = b.reservations[1:]
	}
	return err
}

func (b *Broker) host() string { return cmp.Or(b.Host, "127.0.0.1") }

// Run runs another command of the program, with the broker's directory and settings.
func (b *Broker) Run(args ...string) error {
	if b.port == "" {
		if err := b.nextPort(); err != nil {
			return err
		}
	}
	cmd, err := b.command(args...)
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("queend %v: %w\n%s", args, err, out)
	}
	return nil
}

func (b *Broker) command(args ...string) (cmd *exec.Cmd, err error) {
	program := b.Program
	if program == "" {
		if program, err = Binary(); err != nil {
			return nil, err
		}
	}
	argv := slices.Concat(b.Launcher, b.Tracer, []string{program}, args)
	if b.MaxFiles > 0 {
		argv = append([]string{"/bin/sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, b.MaxFiles), "sh"}, argv...)
	}
	cmd = exec.Command(argv[0], argv[1:]...)
	cmd.Dir = b.Dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + b.Dir, "TMPDIR=" + os.TempDir(),
		"PORT=" + b.port, "QUEEN_BIND_ADDR=" + b.host(),
		// The disk of the test machine may be nearly full.
		"QUEEN_DISK_HIGH_PCT=99", "QUEEN_DISK_LOW_PCT=98",
		// By default the race detector delays every exit by a second.
		"GORACE=atexit_sleep_ms=0",
	}
	if b.Data != "" {
		cmd.Env = append(cmd.Env, "QUEEN_DATA_DIR="+b.Data)
	}
	if b.secret != "" {
		cmd.Env = append(cmd.Env, "QUEEN_RAFT_TOKEN="+b.secret)
	}
	cmd.Env = slices.Concat(cmd.Env, b.Defaults, b.Env)
	return cmd, nil
}

// PID returns the process ID of the broker itself, also when it runs under a tracer.
func (b *Broker) PID() (int, error) {
	if len(b.Tracer) == 0 {
		return b.cmd.Process.Pid, nil
	}
	children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", b.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(children)))
}

// Signal sends sig to the broker itself. A tracer exits when its child does, but killing the
// tracer would leave the broker running.
func (b *Broker) Signal(sig syscall.Signal) error {
	if len(b.Tracer) == 0 {
		return b.cmd.Process.Signal(sig)
	}
	pid, err := b.PID()
	if err != nil {
		return err
	}
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return errors.Join(process.Signal(sig), process.Release())
}

// End sends sig and waits for the process to exit. It kills a process that takes too long,
// and does nothing if none is running.
func (b *Broker) End(sig syscall.Signal) {
	if !b.Running() {
		return
	}
	_ = b.Signal(sig) //nolint:errcheck // the process may have exited just now
	if !b.Wait(stopTimeout) {
		_ = b.cmd.Process.Kill() //nolint:errcheck // as above
		<-b.exited
	}
}

// Kill ends the process with SIGKILL, as a crash would.
func (b *Broker) Kill() { b.End(syscall.SIGKILL) }

// Stop shuts the broker down gracefully with SIGTERM.
func (b *Broker) Stop() { b.End(syscall.SIGTERM) }

// Running reports whether a process was started and has not exited.
func (b *Broker) Running() bool {
	select {
	case <-b.exited:
		return false
	default:
		return b.cmd != nil
	}
}

// Wait reports whether the process exits within the timeout.
func (b *Broker) Wait(timeout time.Duration) bool {
	select {
	case <-b.exited:
		return true
	case <-time.After(timeout):
		return false
	}
}

// State returns how the latest process ended. That process must have exited.
func (b *Broker) State() *os.ProcessState { return b.cmd.ProcessState }

// Log returns the output of all starts so far, or the error from reading it.
func (b *Broker) Log() string {
	text, err := os.ReadFile(b.LogPath)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// LogTail returns the last lines of Log.
func (b *Broker) LogTail(lines int) string {
	all := strings.Split(strings.TrimRight(b.Log(), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// Close kills the process and releases its ports. It returns an error if the race detector
// reported a race in any start. The log is the only reliable evidence of one, because a killed
// process has no exit code.
func (b *Broker) Close() (err error) {
	b.Kill()
	for _, reservation := range b.reservations {
		err = errors.Join(err, reservation.Close())
	}
	if _, report, found := strings.Cut(b.Log(), "WARNING: DATA RACE"); found {
		err = errors.Join(err, fmt.Errorf("data race in the broker:%.8000s", report))
	}
	return err
}
