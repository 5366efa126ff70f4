package transport

import (
	"net"
	"syscall"

	"queend/internal/platform"
)

// socketOf returns the connection below TLS and other layers.
func socketOf(c net.Conn) net.Conn {
	for {
		layer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return c
		}
		c = layer.NetConn()
	}
}

// Silent reports whether the peer of an idle connection has neither closed it nor sent anything,
// such as the alert with which TLS announces a close. If it has, c is unusable afterwards.
func Silent(c net.Conn) bool {
	raw := descriptorOf(c)
	if raw == nil {
		return true
	}
	var failure error
	err := raw.Control(func(fd uintptr) { _, failure = platform.ReadSocket(int(fd), make([]byte, 1)) })
	return err == nil && failure == syscall.EAGAIN
}

// HalfClose ends the sending side of c, which its peer takes for a hang-up. It bypasses TLS, whose
// alert would be unread input that hides the hang-up from HungUp.
func HalfClose(c net.Conn) {
	if socket, ok := socketOf(c).(interface{ CloseWrite() error }); ok {
		_ = socket.CloseWrite() //nolint:errcheck // it fails only if the connection has ended already
	}
}

// Abort closes c without blocking and, like HalfClose, without an alert of TLS.
func Abort(c net.Conn) {
	_ = socketOf(c).Close() //nolint:errcheck // nothing more is expected of the connection
	_ = c.Close()           //nolint:errcheck // it fails now, but lets the layers above release what they hold
}
