//go:build !linux && !darwin && !freebsd

package platform

import "net/netip"

// ReadSocket returns the error of [CheckBroker].
func ReadSocket(int, []byte) (int, error) { return 0, CheckBroker() }

// WriteSocket returns the error of [CheckBroker].
func WriteSocket(int, []byte) (int, error) { return 0, CheckBroker() }

// DupSocket returns the error of [CheckBroker].
func DupSocket(int) (int, error) { return 0, CheckBroker() }

// CloseSocket does nothing.
func CloseSocket(int) {}

// PeerAddress returns the zero address.
func PeerAddress(int) netip.Addr { return netip.Addr{} }

// HungUp returns false.
func HungUp(int) bool { return false }

// ClosedByPeer returns false.
func ClosedByPeer(int) bool { return false }
