package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

// lineWriter passes on each line of a log that it has room for.
type lineWriter chan string

func (w lineWriter) Write(line []byte) (int, error) {
	select {
	case w <- string(line):
	default:
	}
	return len(line), nil
}

func TestAMemberWaitsUntilItsAddressLeadsToIt(t *testing.T) {
	t.Parallel()
	m, warnings, started := newTestMember(t), make(lineWriter, 16), make(chan error, 1)
	_, _, err := Init(m.config.Broker, m.address)
	assert.NilError(t, err)
	m.config.Listen = newTestMember(t).address
	m.config.Broker.Log = slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	go func() {
		var err error
		m.Node, err = Start(m.config)
		started <- err
	}()
	select {
	case err := <-started:
		t.Fatalf("it has not waited: %v", err)
	case line := <-warnings:
		assert.Assert(t, strings.Contains(line, "waiting for its own address") && strings.Contains(line, "refused"), line)
	}

	forwarder, err := net.Listen("tcp", m.address)
	assert.NilError(t, err)
	defer forwarder.Close() //nolint:errcheck // the test is over
	in, err := forwarder.Accept()
	assert.NilError(t, err)
	defer closeConn(in)
	out, err := net.Dial("tcp", m.config.Listen)
	assert.NilError(t, err)
	defer closeConn(out)
	go io.Copy(in, out) //nolint:errcheck // the member sees the outcome
	go io.Copy(out, in) //nolint:errcheck // likewise
	assert.NilError(t, <-started)
}

func TestAnAddressThatMayYetWorkIsNoMistakeInTheSetup(t *testing.T) {
	for cause, prepare := range map[string]func(m *testMember){
		"listen tcp":     func(m *testMember) { m.config.Listen = "192.0.2.1:7401" }, // on no machine (RFC 5737)
		"dial tcp":       func(*testMember) {},
		"already in use": func(m *testMember) { m.config.Listen = occupy(m.t).Addr().String() },
		"the member at": func(m *testMember) { // as when two containers have swapped their addresses
			other := newTestMember(m.t)
			other.address = m.address
			other.found()
		},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			m := newTestMember(t)
			_, _, err := Init(m.config.Broker, m.address)
			assert.NilError(t, err)
			m.config.Listen = newTestMember(t).address
			prepare(m)
			for range 2 { // the first start must release the directory and the port
				_, err = startWithin(m.config, addressPause/2)
				assert.ErrorContains(t, err, cause)
				assert.ErrorContains(t, err, "If this directory is a copy")
				assert.Assert(t, !errors.Is(err, ErrSetup), err)
			}
		})
	}
}

func TestEachCauseOfAWaitForTheAddressIsLoggedOnce(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	lookup := func(port int) error {
		return &net.DNSError{Name: "one.test", Err: fmt.Sprintf("read udp 127.0.0.1:%d->127.0.0.1:53: connection refused", port)}
	}
	results := []error{lookup(40001), &net.DNSError{Name: "one.test", Err: "no such host"}, lookup(40002), nil}
	awaited := ""
	c := Config{OnWait: func(what string) { awaited = what }}
	c.Broker.Log = slog.New(slog.NewTextHandler(&logged, nil))
	err := c.awaitAddress(time.Now().Add(patience), c.listenMayMend, func() (err error) {
		err, results = results[0], results[1:]
		return err
	})
	assert.NilError(t, err)
	assert.Equal(t, strings.Count(logged.String(), "\n"), 2, logged.String())
	assert.Assert(t, strings.Contains(awaited, "its own address"), awaited)
}

func occupy(t *testing.T) net.Listener {
	holder, err := net.Listen("tcp", "127.0.0.1:0")
	assert.NilError(t, err)
	t.Cleanup(func() { assert.NilError(t, holder.Close()) })
	return holder
}

func TestAMemberDoesNotWaitForThePortOfItsOwnAPI(t *testing.T) {
	t.Parallel()
	m, api := newTestMember(t), occupy(t).Addr().(*net.TCPAddr)
	_, _, err := Init(m.config.Broker, api.String())
	assert.NilError(t, err)
	m.config.APIAddress = api
	_, err = Start(m.config)
	assert.ErrorIs(t, err, ErrSetup)
}

func TestAMemberWaitsForItsPredecessorToReleaseTheDirectory(t *testing.T) {
	t.Parallel()
	m, warnings, started := newTestMember(t), make(lineWriter, 16), make(chan error, 1)
	m.found()
	config := m.config
	config.Broker.Log = slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	go func() {
		n, err := Start(config)
		if err == nil {
			err = n.Close(t.Context())
		}
		started <- err
	}()
	select {
	case err := <-started:
		t.Fatalf("it has not waited: %v", err)
	case line := <-warnings:
		assert.Assert(t, strings.Contains(line, "waiting for its directory"), line)
	}
	m.stop()
	assert.NilError(t, <-started)
}
