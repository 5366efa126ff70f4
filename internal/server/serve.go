// Package server runs a broker as a process. It connects the broker to its HTTP API
// and owns everything that is global to the process: signals, the clock, the logger,
// systemd notifications, and the tuning of the Go runtime.
package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"queend/api"
	"queend/internal/backup"
	"queend/internal/cli/exit"
	"queend/internal/cluster"
	"queend/internal/config"
)

// stopTimeout bounds the shutdown of the server and the broker.
const stopTimeout = 5 * time.Second

// process is a broker's process from its start to its exit.
type process struct {
	config     *config.Config
	membership *cluster.Config // nil on a single node
	logger     *slog.Logger
	server     *api.Server
	listener   net.Listener
	tls        *tls.Config // nil for plain HTTP
	failed     chan error  // receives the failure that ends the process
	isEmpty    atomic.Bool // the broker has no data, and is looking at the bucket or restoring from it
}

// Run serves until a signal or a failure ends the broker, and returns the exit code.
// It listens before it opens the data directory, so that health checks get a response
// during a long recovery.
func Run(c *config.Config, stderr io.Writer) int {
	setClocks(&c.Broker)
	return run(c, stderr, nil)
}

func run(c *config.Config, stderr io.Writer, advanceClock func(micros int64)) int {
	p := &process{config: c, logger: newLogger(c, stderr), failed: make(chan error, 1)}
	var err error
	if p.membership, err = c.Member(); err != nil {
		return startFailed(p.logger, err)
	}
	processors := tuneRuntime(c, p.logger)
	c.Broker.Log, c.Broker.OnFail = p.logger, onFail(p.logger, p.failed)
	c.Broker.Protections = c.Protections()
	if p.server, err = p.newServer(processors, advanceClock); err != nil {
		return startFailed(p.logger, err)
	}
	if p.listener, err = p.listen(); err != nil {
		return startFailed(p.logger, err)
	}
	return p.serve()
}

// tuneRuntime sets up the Go runtime, and returns the number of CPUs that the process may use.
func tuneRuntime(c *config.Config, logger *slog.Logger) (processors int) {
	abortOnCrash(logger)
	runtime.MemProfileRate = 2 << 20 // at the default, the samples take 1 % of a busy broker's time
	c.Broker.CurrentMemoryBytes = followMemoryLimit(c, logger)
	c.Broker.MemoryBytes, c.Broker.MeasureHeap = c.MemoryBytes, measureHeap
	c.Broker.Ephemeral.OnShrink = paceCollector()
	// The runtime's default follows the CPU limit of the cgroup, v1 or v2.
	processors = min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	addProcessors()
	return processors
}

func (p *process) newServer(processors int, advanceClock func(micros int64)) (*api.Server, error) {
	c := p.config
	tokens, err := c.JWT.Auth(p.logger)
	if err != nil {
		return nil, err
	}
	var skew time.Duration
	if p.membership != nil {
		skew = p.membership.MaxClockSkew
	}
	return api.New(api.Config{
		Log: p.logger, Now: c.Broker.Now, Version: Version, Settings: c.Shown(), Fsync: c.Fsync,
		Auth: tokens, Tenancy: c.Tenancy, Origins: c.Origins, NoConsole: !c.Console, SQS: c.SQS,
		AdvanceClock: advanceClock,
		Processors:   processors, MemoryBytes: c.MemoryBytes, MaxBodyBytes: int(c.MaxBodyBytes), MaxClockSkew: skew,
		SlowRequest:      time.Duration(c.SlowRequestMS) * time.Millisecond,
		BodyHold:         time.Duration(c.Broker.AdmitHoldMS) * time.Millisecond,
		PushTimeout:      time.Duration(c.Broker.DefaultTimeoutMS) * time.Millisecond,
		StatementTimeout: time.Duration(c.StatementMS) * time.Millisecond,
	})
}

func (p *process) listen() (net.Listener, error) {
	ln, err := Listen(p.config.Bind, int(p.config.Port))
	if err != nil {
		return nil, err
	}
	if p.membership != nil {
		p.membership.APIAddress, p.membership.OnWait = ln.Addr().(*net.TCPAddr), p.server.Await
		p.membership.CheckEmpty = p.refuseBackup
	}
	p.tls, err = loadTLS(p.config, p.logger)
	return ln, err
}

// serve answers requests while it opens the broker, and then until a signal or a failure comes.
func (p *process) serve() int {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		if err := p.server.ServeTLS(p.listener, p.tls); err != nil {
			p.failed <- fmt.Errorf("serving HTTP: %w", err)
		}
	}()
	logStartup(p.logger, p.config, p.listener)
	began := time.Now()
	started := extendStart(p.logger, startExtension/10, p.server.Progress)
	defer started()
	boot := make(chan openResult, 1)
	go func() {
		if err := p.restoreOrRefuse(); err != nil {
			boot <- openResult{nil, err}
			return
		}
		b, err := open(p.config.Broker, p.membership)
		boot <- openResult{b, err}
	}()
	var b backend
	for {
		select {
		case done := <-boot:
			if done.err != nil {
				return startFailed(p.logger, done.err)
			}
			b = done.backend
			b.attach(p.server, p.failed)
			started()
			p.announceReady(time.Since(began))
		case s := <-signals:
			p.logger.Info("stopping", "signal", s.String())
			notifySystemd(p.logger, daemon.SdNotifyStopping)
			if b == nil {
				return p.interruptStart()
			}
			return stop(p.logger, p.server, b, p.config.Broker.Objects.StopTime)
		case err := <-p.failed:
			p.logger.Error("failed; ending the process", "error", err)
			return failureCode(err, p.membership != nil)
		}
	}
}

// interruptStart returns the exit code for a signal that comes before the broker is open. Recovery is safe to
// interrupt, because the next start repeats it. But a crash may have left writes that only that start can upload.
func (p *process) interruptStart() int {
	if p.config.Broker.Objects.Store == nil || p.isEmpty.Load() {
		return exit.OK
	}
	p.logger.Error("stopped before the last writes were compared with the backup; keep the data directory")
	return exit.NotBackedUp
}

func (p *process) announceReady(boot time.Duration) {
	notifySystemd(p.logger, daemon.SdNotifyReady+"\nSTATUS=serving")
	p.logger.Info("ready", "boot", boot.Round(time.Millisecond).String())
	go releaseBootMemory()
	if p.config.Console {
		p.logger.Info("console", "url", consoleURL(p.config, p.listener))
	}
}

// failureCode returns the exit code for a failure after the start. A member loads its state and
// meets its peers only then, so it can also find damage or a mistake that no restart cures.
func failureCode(err error, isMember bool) int {
	if code := exit.CodeOf(err); isMember && code != exit.Failure {
		return code
	}
	return exit.LogFailed
}

// openResult is the result of open.
type openResult struct {
	backend backend
	err     error
}

// onFail returns the callback for a failed log. It reports the first failure to Run,
// and ends the process after stopTimeout if Run no longer receives from failed.
func onFail(logger *slog.Logger, failed chan<- error) func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() {
			select {
			case failed <- err:
			default:
			}
			time.AfterFunc(stopTimeout, func() {
				logger.Error("failed; the process did not end by itself", "error", err)
				os.Exit(exit.LogFailed)
			})
		})
	}
}

func startFailed(logger *slog.Logger, err error) int {
	logger.Error("cannot start", "error", err)
	return exit.CodeOf(err)
}

// logStartup logs the address, the enabled features and the configuration warnings.
func logStartup(logger *slog.Logger, c *config.Config, ln net.Listener) {
	logger.Info("queend", "version", Version, "address", ln.Addr().String(), "data", c.Broker.Dir, "fsync", c.Fsync,
		"tls", c.TLSCert != "", "auth", c.JWT.Enabled)
	if c.Fsync != "always" {
		logger.Warn("QUEEN_FSYNC is not always: a power cut loses answered writes", "fsync", c.Fsync)
	}
	for _, note := range c.Notices {
		logger.Warn(note)
	}
	switch {
	case c.KeyWarning != "":
		logger.Warn(c.KeyWarning)
	case c.Broker.EncryptionKey != nil:
		logger.Info("encryption service initialized (AES-256-GCM)")
	}
}

// consoleURL returns the address at which a browser on this machine finds the console.
func consoleURL(c *config.Config, ln net.Listener) string {
	u, address := url.URL{Scheme: "http", Path: "/"}, ln.Addr().(*net.TCPAddr)
	if c.TLSCert != "" {
		u.Scheme = "https"
	}
	host := address.IP.String()
	if address.IP.IsUnspecified() {
		host = "localhost"
	}
	u.Host = net.JoinHostPort(host, strconv.Itoa(address.Port))
	return u.String()
}

// stop hands over the lead of a cluster, releases the waiting long polls, lets running requests
// finish and closes the broker. That may also take the time for shipping, and fails if the log
// cannot be written or the backup is incomplete.
func stop(logger *slog.Logger, server *api.Server, b backend, shipping time.Duration) int {
	b.handOver()
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout-time.Second)
	defer cancel()
	closing, cancelClosing := context.WithTimeout(context.Background(), stopTimeout-time.Second+shipping)
	defer cancelClosing()
	if err := server.Shutdown(ctx); err != nil {
		logger.Warn("some requests were cut off", "error", err)
	}
	switch err := b.Close(closing); {
	case errors.Is(err, backup.ErrNotBackedUp):
		logger.Error("stopped", "error", err)
		return exit.NotBackedUp
	case err != nil && !errors.Is(err, context.DeadlineExceeded):
		logger.Error("closing", "error", err)
		return exit.LogFailed
	}
	logger.Info("stopped")
	return exit.OK
}

func newLogger(c *config.Config, w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.LogLevel)) //nolint:errcheck // package config accepts only valid levels
	options := &slog.HandlerOptions{Level: level}
	if c.LogJSON {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// loadTLS returns the TLS settings if a certificate is configured, and reloads that
// on SIGHUP. Without a certificate SIGHUP is ignored.
func loadTLS(c *config.Config, logger *slog.Logger) (*tls.Config, error) {
	if c.TLSCert == "" {
		signal.Ignore(syscall.SIGHUP)
		return nil, nil
	}
	loaded, err := config.LoadCertificate(c.TLSCert, c.TLSKey)
	if err != nil {
		return nil, err
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go loaded.ReloadOn(hangups, logger)
	return loaded.TLS(), nil
}
