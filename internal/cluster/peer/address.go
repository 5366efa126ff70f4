package peer

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// maxAddress is the length of the longest DNS name with a final dot, a colon and a port.
const maxAddress = 254 + len(":65535")

// CheckAddress returns an error unless address is a host and a port that other members can
// dial. It does not resolve the host.
func CheckAddress(address string) error {
	if len(address) > maxAddress {
		return fmt.Errorf("the address is %d bytes long, and the limit is %d", len(address), maxAddress)
	}
	if strings.Contains(address, "://") {
		return fmt.Errorf("address %q is a URL: give only host:port", address)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("address %q is not host:port (an IPv6 host needs square brackets)", address)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("address %q needs a port from 1 to 65535", address)
	}
	ip, err := netip.ParseAddr(host)
	if host == "" || ip.WithZone("").Unmap().IsUnspecified() {
		return fmt.Errorf("address %q names no machine: give a host name or an IP address that the other members can reach", address)
	}
	if Printable(host) != host || err != nil && strings.ContainsFunc(host, notInHostName) {
		return fmt.Errorf("the host of address %q is neither a host name nor an IP address", address)
	}
	return nil
}

func notInHostName(r rune) bool {
	return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '-' || r == '_')
}
