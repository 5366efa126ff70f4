package httpx

import (
	"net"
	"net/netip"
	"time"

	"queend/api/internal/transport"
	"queend/internal/cluster"
)

// PeerAddress returns the IP address at the other end of the connection, or the zero address if it
// is not known. It ignores headers such as X-Forwarded-For, which any client can send. For a
// forwarded request it is the address that the other member has seen.
func (r *Request) PeerAddress() netip.Addr {
	if r.Forwarded {
		return r.origin.Client
	}
	if r.LoopConn != nil {
		return r.LoopConn.PeerAddress()
	}
	if address, ok := r.Ctx.RemoteAddr().(*net.TCPAddr); ok {
		return address.AddrPort().Addr().Unmap().WithZone("")
	}
	return netip.Addr{}
}

// forwarderSilent reports whether the member that has forwarded a long poll has fallen silent since (CL33).
func (r *Request) forwarderSilent() bool {
	if r.origin.WaitLeft == 0 || time.Since(r.Ctx.Time()) < cluster.SilenceLimit {
		return false
	}
	from, ok := transport.Underlying(r.Ctx.Conn()).Conn.(*cluster.ForwardedConn)
	return ok && from.Silent()
}
