package platform

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// tcpInfo is the socket option whose first byte is the state of a TCP connection. The others are
// the states after a reset and after the peer's FIN. They are the same with the tag "portable".
const (
	tcpInfo      = unix.TCP_INFO
	tcpClosed    = unix.BPF_TCP_CLOSE
	tcpCloseWait = unix.BPF_TCP_CLOSE_WAIT
)

// blockSize returns the unit of the block counts of statfs, which is the fragment size.
func blockSize(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
