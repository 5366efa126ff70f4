package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"queend/api"
	"queend/broker"
	"queend/internal/build"
	"queend/internal/config"
	"queend/internal/exit"
)

// stopTime bounds how long a stop may take in all.
const stopTime = 5 * time.Second

// Run runs the broker until a signal or a failure ends it.
func Run(c *config.Config, stderr io.Writer) int {
	logger := newLogger(c, stderr)
	abortOnCrash(logger)
	limitCollector(c, logger)
	paceCollector()
	// The runtime's default follows the CPU limit of the cgroup, v1 or v2.
	processors := min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	addProcessors()
	failed := make(chan error, 1)
	c.Broker.Log = logger
	c.Broker.Now = newClock()
	c.Broker.OnFail = onFail(logger, failed)
	tokens, err := c.JWT.Auth(logger)
	if err != nil {
		return startFailed(logger, err)
	}
	server, err := api.New(api.Config{
		MaxBodyBytes: int(c.MaxBodyBytes), Log: logger, Tenancy: c.Tenancy, Version: build.Version, Fsync: c.Fsync, Auth: tokens, Now: c.Broker.Now,
		Processors:       processors,
		MemoryBytes:      c.MemoryBytes,
		SlowRequest:      time.Duration(c.SlowRequestMS) * time.Millisecond,
		BodyHold:         time.Duration(c.Broker.AdmitHoldMS) * time.Millisecond,
		PushTimeout:      time.Duration(c.Broker.DefaultTimeoutMS) * time.Millisecond,
		StatementTimeout: time.Duration(c.StatementMS) * time.Millisecond,
		Origins:          c.Origins,
	})
	if err != nil {
		return startFailed(logger, err)
	}
	ln, err := net.Listen("tcp", net.JoinHostPort(c.Bind, strconv.FormatInt(c.Port, 10)))
	if err != nil {
		return startFailed(logger, err)
	}
	if ln, err = secure(c, ln, logger); err != nil {
		return startFailed(logger, err)
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		if err := server.Serve(ln); err != nil {
			failed <- fmt.Errorf("serving HTTP: %w", err)
		}
	}()
	announce(logger, c, ln)
	began := time.Now()
	started := extendStart(logger, startExtension/10)
	defer started()
	boot := make(chan booted, 1)
	go func() {
		b, err := broker.Open(c.Broker)
		boot <- booted{b, err}
	}()
	var b *broker.Broker
	for {
		select {
		case done := <-boot:
			if b, err = done.broker, done.err; err != nil {
				return startFailed(logger, err)
			}
			server.Attach(b)
			started()
			notifySystemd(logger, daemon.SdNotifyReady+"\nSTATUS=serving")
			logger.Info("ready", "boot", time.Since(began).Round(time.Millisecond).String())
		case s := <-signals:
			logger.Info("stopping", "signal", s.String())
			notifySystemd(logger, daemon.SdNotifyStopping)
			if b == nil {
				return exit.OK // a boot can be cut off anywhere; the next one goes on from there
			}
			return stop(logger, server, b)
		case err := <-failed:
			logger.Error("failed; ending the process", "error", err)
			return exit.LogFailed
		}
	}
}

// addProcessors lets more goroutines run than there are processors: the commit, a flush
// and an event loop each keep a place of the runtime's while they wait in the system. The
// system takes turns between threads within a millisecond or less; the runtime would let
// who comes back from the disk wait behind a flush for ten. Under a limit of processor
// time all of them would really run at once and use it up, so there it is one more only.
func addProcessors() {
	switch n := runtime.GOMAXPROCS(0); {
	case os.Getenv("GOMAXPROCS") != "":
	case n < runtime.NumCPU():
		runtime.GOMAXPROCS(n + 1)
	default:
		runtime.GOMAXPROCS(n + 3)
	}
}

// booted is how a boot ended.
type booted struct {
	broker *broker.Broker
	err    error
}

// onFail reports the first failure of the log; the process ends at once even
// when nobody listens any more.
func onFail(logger *slog.Logger, failed chan<- error) func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() {
			select {
			case failed <- err:
			default:
			}
			time.AfterFunc(stopTime, func() {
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

// announce writes the boot log: where, what is on, what was ignored.
func announce(logger *slog.Logger, c *config.Config, ln net.Listener) {
	logger.Info("queend", "version", build.Version, "address", ln.Addr().String(), "data", c.Broker.Dir, "fsync", c.Fsync,
		"tls", c.TLSCert != "", "auth", c.JWT.Enabled)
	if c.Fsync != "always" {
		logger.Warn("QUEEN_FSYNC is not always: a power cut loses answered writes", "fsync", c.Fsync)
	}
	for _, note := range c.Notices {
		if note != "" {
			logger.Warn(note)
		}
	}
	switch {
	case c.KeyWarning != "":
		logger.Warn(c.KeyWarning)
	case c.Broker.EncryptionKey != nil:
		logger.Info("encryption service initialized (AES-256-GCM)")
	}
}

// stop answers what is parked, lets requests end and closes the log. Closing
// fails when the log does.
func stop(logger *slog.Logger, server *api.Server, b *broker.Broker) int {
	ctx, cancel := context.WithTimeout(context.Background(), stopTime-time.Second)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		logger.Warn("some requests were cut off", "error", err)
	}
	if err := b.Close(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		logger.Error("closing", "error", err)
		return exit.LogFailed
	}
	logger.Info("stopped")
	return exit.OK
}

// newClock is wall time at the start plus what a monotonic clock says since,
// in microseconds: steps of the wall clock do not move it.
func newClock() func() int64 {
	start := time.Now()
	wall := start.UnixMicro()
	return func() int64 { return wall + time.Since(start).Microseconds() }
}

func newLogger(c *config.Config, w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.LogLevel))
	options := &slog.HandlerOptions{Level: level}
	if c.LogJSON {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// secure puts TLS over a listener if a certificate is configured; SIGHUP
// reads it again, and does nothing without one.
func secure(c *config.Config, ln net.Listener, logger *slog.Logger) (net.Listener, error) {
	if c.TLSCert == "" {
		signal.Ignore(syscall.SIGHUP)
		return ln, nil
	}
	loaded, err := config.LoadCertificate(c.TLSCert, c.TLSKey)
	if err != nil {
		return nil, err
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go loaded.ReloadOn(hangups, logger)
	return loaded.Listen(ln), nil
}
