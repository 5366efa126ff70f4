package server

import (
	"net"
	"testing"

	"gotest.tools/v3/assert"
)

// listenOnIPv6 takes a port of ::1, or skips the test on a machine that lacks the address.
func listenOnIPv6(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { assert.Check(t, ln.Close()) })
	return ln
}

func TestLocalhostIsBothLoopbackAddresses(t *testing.T) {
	listenOnIPv6(t)
	ln, err := Listen("localhost", 0)
	assert.NilError(t, err)
	first := ln.Addr().(*net.TCPAddr)
	assert.Equal(t, first.IP.String(), "127.0.0.1")
	addresses := []*net.TCPAddr{first, {IP: net.IPv6loopback, Port: first.Port}}
	for _, address := range addresses {
		client, err := net.DialTCP("tcp", nil, address)
		assert.NilError(t, err)
		accepted, err := ln.Accept()
		assert.NilError(t, err)
		// An event loop can take over only a plain TCP connection.
		assert.Equal(t, accepted.(*net.TCPConn).LocalAddr().String(), address.String())
		assert.NilError(t, client.Close())
		assert.NilError(t, accepted.Close())
	}
	assert.NilError(t, ln.Close())
	_, err = ln.Accept()
	assert.ErrorIs(t, err, net.ErrClosed)
	for _, address := range addresses {
		_, err := net.DialTCP("tcp", nil, address)
		assert.ErrorContains(t, err, "refused")
	}
}

func TestLocalhostIsNotSharedWithAnotherProgram(t *testing.T) {
	_, err := Listen("localhost", listenOnIPv6(t).Addr().(*net.TCPAddr).Port)
	assert.ErrorContains(t, err, "in use")
}
