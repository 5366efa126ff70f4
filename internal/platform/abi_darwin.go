package platform

import "golang.org/x/sys/unix"

// tcpInfo is the socket option whose first byte is the state of a TCP connection. The others are
// the states after a reset and after the peer's FIN, from netinet/tcp_fsm.h.
const (
	tcpInfo      = unix.TCP_CONNECTION_INFO
	tcpClosed    = 0
	tcpCloseWait = 5
)

// blockSize returns the unit of the block counts of statfs.
func blockSize(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }
