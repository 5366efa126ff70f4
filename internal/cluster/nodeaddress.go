package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"syscall"
	"time"

	"queend"
	"queend/internal/cluster/peer"
)

const (
	// addressTimeout is how long a starting member waits for its own address. The wait is bounded,
	// because a late network looks like a copy on another machine, and because only a new start
	// listens anew if the name has moved meanwhile.
	addressTimeout = time.Minute
	addressPause   = 500 * time.Millisecond // between two attempts
)

// localPort matches the part of a network error that differs between attempts with the same cause.
var localPort = regexp.MustCompile(`:\d+->`)

// awaitAddress repeats attempt until it succeeds or the deadline has passed, and logs each cause of
// failure once. An error that cannot mend itself ends it at once, and is returned as an ErrSetup.
func (c *Config) awaitAddress(deadline time.Time, mayMend func(error) bool, attempt func() error) error {
	logged := map[string]bool{}
	for {
		err := attempt()
		switch {
		case err == nil:
			return nil
		case !mayMend(err):
			return fmt.Errorf("%w: %w", ErrSetup, err)
		case time.Now().After(deadline):
			return fmt.Errorf("gave up waiting: %w", err)
		}
		if cause := localPort.ReplaceAllString(err.Error(), "->"); !logged[cause] {
			logged[cause] = true
			c.logger().Warn("cluster: this member is waiting for its own address", "error", err)
			if c.OnWait != nil {
				c.OnWait("its own address; its log says why")
			}
		}
		time.Sleep(addressPause)
	}
}

// listen opens the peer port. If that is in use, it finds out whether by this very member.
func (c *Config) listen(id Identity) (net.Listener, error) {
	listener, err := net.Listen("tcp", cmp.Or(c.Listen, id.Address))
	if !errors.Is(err, syscall.EADDRINUSE) {
		return listener, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*addressPause)
	defer cancel()
	prober := peer.Start(peer.Config{
		ID: id.Member, Address: id.Address, Cluster: func() queend.ID { return id.Cluster },
		Listener: newForwardedListener(nil), Credentials: c.Credentials, Log: c.logger(), // nobody can connect to it
	})
	if answer := prober.ReachesItself(ctx); errors.Is(answer, peer.ErrCopy) {
		err = answer
	}
	return nil, errors.Join(err, prober.Close())
}

// listenMayMend reports whether listening has failed for want of a name or an assigned address, or
// because another process still has the port.
func (c *Config) listenMayMend(err error) bool {
	if failed, ok := errors.AsType[*net.OpError](err); ok && errors.Is(err, syscall.EADDRINUSE) {
		wanted, ok := failed.Addr.(*net.TCPAddr)
		return !ok || c.APIAddress == nil || wanted.Port != c.APIAddress.Port
	}
	return errors.As(err, new(*net.DNSError)) || errors.Is(err, syscall.EADDRNOTAVAIL)
}

// probeMayMend reports whether a member that has not reached itself may do so later. If sound
// credentials are rejected, the name still leads to another cluster, or the clock is not set yet.
func (c *Config) probeMayMend(id Identity, err error) bool {
	if errors.Is(err, peer.ErrCredentials) {
		return c.Credentials.Fit(id.Address)
	}
	return !errors.Is(err, peer.ErrCopy)
}

func addressError(id Identity, err error) error {
	if errors.Is(err, peer.ErrCredentials) {
		return fmt.Errorf("member %d is not accepted at its own address %s: %w", id.Member, id.Address, err)
	}
	return fmt.Errorf("member %d runs only at its address %s: %w. If this directory is a copy, do not start it, and join with an "+
		"empty one. If the port is also that of the HTTP API, change PORT. "+
		"If the address is forwarded to this machine, set QUEEN_RAFT_LISTEN", id.Member, id.Address, err)
}
