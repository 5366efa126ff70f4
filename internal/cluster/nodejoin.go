package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"queend"
	"queend/internal/cluster/peer"
)

// A member asks to join by opening a connection of that kind, whose hello has its id and address. It
// sends one joinRequest and gets one joinReply, both as JSON.

const (
	joinTimeout = 5 * time.Second
	joinPause   = 200 * time.Millisecond
	joinBytes   = 4 << 10
)

func (n *Node) answerJoin(from peer.Hello, conn net.Conn) {
	var request joinRequest
	err := readJoin(conn, &request)
	if err == nil {
		_, err = conn.Write(mustMarshal(n.core.changes.answerJoin(from.From, from.Address, request)))
	}
	if err != nil {
		n.core.logger.Debug("cluster: a member that asked to join got no answer", "address", from.Address, "error", err)
	}
}

func readJoin(conn net.Conn, into any) error {
	if err := conn.SetDeadline(time.Now().Add(joinTimeout)); err != nil {
		return err
	}
	return json.NewDecoder(io.LimitReader(conn, joinBytes)).Decode(into)
}

var errNoLeader = errors.New("the cluster has no leader; it needs a majority of its voters before it can add a member")

// joinCluster asks to join until the member has received a snapshot, or has been refused.
func (n *Node) joinCluster() {
	own, seed := n.core.whoAmI().Address, n.core.whoAmI().Peer
	lastProblem := ""
	for address := seed; n.Status().Version == 0; { // a membership always has a version
		reply, err := n.askToJoin(address)
		var refused *peer.Refused
		if reply.Leader == own { // the member that this one replaces, which the peer has not missed yet
			reply.Leader = ""
		}
		if err == nil && reply.Leader == "" && reply.Refusal == "" {
			err = errNoLeader
		}
		switch {
		case errors.Is(err, peer.ErrCredentials), errors.As(err, &refused) && !refusesForNow(refused):
			reply.Refusal = err.Error()
		case err != nil && err.Error() != lastProblem && n.ctx.Err() == nil:
			lastProblem = err.Error()
			n.core.logger.Warn("cluster: cannot join yet, and will keep trying", "peer", address, "error", err)
		}
		if reply.Refusal != "" {
			n.core.do(func() { n.core.fail(fmt.Errorf("%w: cannot join through %s: %s", ErrSetup, address, reply.Refusal)) })
			return
		}
		address = cmp.Or(reply.Leader, seed)
		if !peer.Sleep(n.ctx, joinPause) {
			return
		}
	}
}

// refusesForNow reports whether a peer has refused a connection only because it is starting or stopping.
func refusesForNow(r *peer.Refused) bool {
	return r.Reason == errNotJoined.Error() || r.Reason == errStopping.Error()
}

func (n *Node) askToJoin(address string) (reply joinReply, err error) {
	ctx, cancel := context.WithTimeout(n.ctx, joinTimeout)
	defer cancel()
	conn, err := n.transport.Dial(ctx, 0, address, peer.KindJoin)
	if err != nil {
		return reply, err
	}
	n.during(conn, func() {
		if _, err = conn.Write(mustMarshal(joinRequest{Replaces: n.core.whoAmI().Replaces, MaxVersion: MaxVersion})); err == nil {
			err = readJoin(conn, &reply)
		}
	})
	if err != nil || reply.Refusal != "" {
		return reply, err
	}
	cluster, err := queend.ParseID(reply.Cluster)
	if err != nil {
		return reply, fmt.Errorf("the peer is stopping, or its answer is invalid: %w", err)
	}
	return reply, n.core.changes.learnCluster(cluster)
}
