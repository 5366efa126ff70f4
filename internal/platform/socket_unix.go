//go:build linux || darwin || freebsd

package platform

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// DupSocket returns a second descriptor for a socket.
func DupSocket(fd int) (int, error) { return unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0) }

// CloseSocket closes a descriptor of a socket.
func CloseSocket(fd int) {
	_ = unix.Close(fd) //nolint:errcheck // closing a socket does not report whether its data arrives
}

// PeerAddress returns the IP address at the other end of a socket, or the zero address if the
// socket is no longer connected.
func PeerAddress(fd int) netip.Addr {
	peer, _ := unix.Getpeername(fd) //nolint:errcheck // peer is then nil
	switch peer := peer.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrFrom4(peer.Addr)
	case *unix.SockaddrInet6:
		return netip.AddrFrom16(peer.Addr).Unmap()
	}
	return netip.Addr{}
}

// HungUp reports whether the peer of a socket has hung up. It neither blocks nor consumes input,
// and it may miss a hang-up that follows unread input.
func HungUp(fd int) bool {
	var one [1]byte
	n, _, err := unix.Recvfrom(fd, one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	if err != nil {
		return err != unix.EAGAIN && err != unix.EINTR
	}
	// Without epoll a watch learns of a hang-up late, so this check has to look behind the input.
	return n == 0 || !HasPoller && ClosedByPeer(fd)
}

// ClosedByPeer reports whether a TCP connection has received a FIN or a reset. Unread input does not
// hide those here, which matters because a TLS client sends an alert before it closes.
func ClosedByPeer(fd int) bool {
	state, err := unix.GetsockoptByte(fd, unix.IPPROTO_TCP, tcpInfo)
	if err != nil {
		return err == unix.ECONNRESET // any other error means that the socket is not TCP
	}
	return state == tcpCloseWait || state == tcpClosed
}
