package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"queend/api"
	"queend/client"
	"queend/internal/broker"
	"queend/internal/config"
	"queend/internal/server"
)

// The code in demo*.go runs a throw-away broker with the order pipeline of an imaginary shop, so that a
// newcomer can see a working system, and repair a few faults in it, without writing any code.
//
// The pipeline uses only the public API. It first plays the past hour on a clock that jumps ahead, so
// that charts and ages have something to show, and then goes on in real time.

// serveDemo serves the demo on ln, which it closes, until ctx ends. It calls ready with the broker's URL once
// the past has been played. The data is in a temporary directory, which it removes.
func serveDemo(ctx context.Context, ln net.Listener, log *slog.Logger, ready func(url string)) (err error) {
	defer ln.Close() //nolint:errcheck // the server has closed it already, unless that never started
	dir, err := os.MkdirTemp("", "queend-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	now := &clock{began: time.Now()}
	now.set(now.began.Truncate(time.Minute).Add(-past))
	b, stop, err := startDemoBroker(ln, dir, now, log, fail)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	url := "http://" + ln.Addr().String()
	c, err := client.Open(client.Config{URLs: []string{url}, Attempts: 1})
	if err != nil {
		return err
	}
	s := newShop(c, now.time())
	if err = s.playPast(ctx, now, b.Maintain); err == nil {
		ready(url + "/")
		s.playLive(ctx, now, log)
	}
	if cause := context.Cause(ctx); errors.Is(cause, errBroker) {
		return cause
	} else if cause != nil {
		return nil // interrupted, perhaps in the middle of a request
	}
	return err
}

var errBroker = errors.New("the broker failed")

// startDemoBroker opens a broker and serves it. Its settings never come from the environment, which may point
// at real data.
func startDemoBroker(ln net.Listener, dir string, now *clock, log *slog.Logger, fail func(error),
) (_ *broker.Broker, stop func() error, err error) {
	address := ln.Addr().(*net.TCPAddr)
	c, err := config.Parse([]string{
		"QUEEN_DATA_DIR=" + dir, "QUEEN_BIND_ADDR=" + address.IP.String(), fmt.Sprint("PORT=", address.Port),
		// Nothing needs to survive, and the past plays faster without flushes and checkpoints.
		"QUEEN_SQS_ENABLED=true", "QUEEN_FSYNC=never", "QUEEN_CHECKPOINT_S=7200", "QUEEN_SEAL_AGE_S=7200",
	})
	if err != nil {
		return nil, nil, err
	}
	c.Broker.Log, c.Broker.Now = log, func() int64 { return now.time().UnixMicro() }
	c.Broker.OnFail = func(err error) { fail(fmt.Errorf("%w: %w", errBroker, err)) }
	b, err := broker.Open(c.Broker)
	if err != nil {
		return nil, nil, err
	}
	closeBroker := func() error {
		ended, cancel := context.WithCancel(context.Background())
		cancel() // this skips the last checkpoint
		return b.Close(ended)
	}
	server, err := api.New(api.Config{Log: log, Version: server.Version, Fsync: c.Fsync, Now: c.Broker.Now, Settings: c.Shown(), SQS: c.SQS})
	if err != nil {
		return nil, nil, errors.Join(err, closeBroker())
	}
	server.Attach(b)
	go func() {
		if err := server.Serve(ln); err != nil {
			c.Broker.OnFail(err)
		}
	}()
	return b, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			log.Debug("some requests were cut off", "error", err) // browsers keep spare connections open
		}
		return closeBroker()
	}, nil
}

// clock runs at the speed of the real one, but some way behind it.
type clock struct {
	began  time.Time
	behind atomic.Int64 // a time.Duration
}

// real returns the wall time, unaffected by steps of the system clock.
func (c *clock) real() time.Time { return c.began.Round(0).Add(time.Since(c.began)) }

func (c *clock) time() time.Time { return c.real().Add(-time.Duration(c.behind.Load())) }

// set moves the clock. Once it is in use, it must only be moved forward.
func (c *clock) set(to time.Time) { c.behind.Store(int64(c.real().Sub(to))) }
