package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/cluster/peer"
	"queend/internal/engine"
)

// Only a leader with a majority ships the log, and a member that stops may take that majority away. It therefore asks
// the leader to ship and to check the bucket at once, and stays until what was committed can be restored (OS8).

const (
	// stopNotice is how long a leader waits before it hands over the lead. If all members are being stopped, it learns
	// of that meanwhile and keeps the lead, because no successor would ship.
	stopNotice = 3 * tickInterval
	// leaderPatience is how long a member that stops waits for a leader that ships.
	leaderPatience = 3 * time.Second
)

// lastShipment is the wait of a member that stops.
type lastShipment struct {
	waiting bool
	began   int64
	heardAt int64      // from a leader that knows of the wait
	through queend.LSN // what that had committed when it was first heard

	// From the last report of a leader. That may be this member, whose broker forgets them with the lead.
	shipped queend.LSN
	backup  backup.Summary
}

func (s *lastShipment) remember(r *report) {
	if r.Committed != 0 {
		s.shipped, s.backup = inBucket(r.Shipped), r.Backup
	}
}

// inBucket returns the last record that the bucket is known to have. Nothing is shipped before the first timeline, or
// after a fork.
func inBucket(shipped queend.LSN) queend.LSN {
	if shipped == engine.NothingToShip {
		return 0
	}
	return shipped
}

// noteShipping handles what a report says about the last shipment.
func (c *core) noteShipping(r, previous *report) {
	if shipper := c.keeper.shipper(); shipper != nil && r.AwaitsShipping {
		shipper.ShipSoon()
		if !previous.AwaitsShipping {
			shipper.CheckSoon()
		}
	}
	s := &c.lastShipment
	s.remember(r)
	isAnswer := r.Committed != 0 && r.Echo >= s.began
	if s.waiting && isAnswer {
		s.heardAt = c.now()
		s.through = cmp.Or(s.through, r.Committed)
		awaitsCheck := r.Backup.Checking && c.since(s.began) < c.config.Broker.Objects.CheckTimeAtStop()
		s.waiting = s.shipped < s.through || r.Backup.LacksBase || awaitsCheck
	}
}

// finishShipping returns when the bucket has the last writes, or with an error that wraps backup.ErrNotBackedUp.
func (n *Node) finishShipping(ctx context.Context) error {
	c := n.core
	if c.config.Broker.Objects.Store == nil {
		return nil
	}
	if r := c.keeper.leading(); r != nil { // no successor will ship its last records
		defer peer.Sleep(ctx, stopNotice) // for the reports that tell the others
		return r.FinishShipping(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, c.config.Broker.Objects.StopTime)
	defer cancel()
	s := &c.lastShipment
	c.do(func() { s.waiting, s.began, s.heardAt = true, c.now(), c.now() })
	waiting, hasLeader := true, true
	for waiting && hasLeader && peer.Sleep(ctx, pollInterval) {
		c.do(func() { waiting, hasLeader = s.waiting, c.since(s.heardAt) < leaderPatience })
	}
	var backup backup.Summary
	c.do(func() {
		backup, waiting = s.backup, waiting && c.hasState()
		if t := c.tenure; waiting && t != nil && !t.retired() { // a leader may have shipped all before it stopped
			through := t.replica.Committed()
			if hasLeader { // it ships the later records without this member
				through = cmp.Or(s.through, through)
			}
			waiting = max(inBucket(t.replica.Shipped()), s.shipped) < through
		}
	})
	return unshipped(waiting, hasLeader, backup)
}

// unshipped says what the bucket may lack after the wait of a member that does not lead, or returns nil.
func unshipped(waiting, hasLeader bool, summary backup.Summary) error {
	writes := "the last writes"
	if summary.LacksSince != 0 {
		writes = "the writes since " + time.UnixMicro(summary.LacksSince).UTC().Format(time.RFC3339Nano)
	}
	switch {
	case waiting && hasLeader:
		return fmt.Errorf(`%w: the leader has not shipped %s; see its "queend bucket status", `+
			"and keep the data directories", backup.ErrNotBackedUp, writes)
	case waiting:
		return fmt.Errorf("%w: no leader has confirmed that the bucket has %s; "+
			"they are uploaded only while a majority runs, so keep the data directories",
			backup.ErrNotBackedUp, writes)
	case summary.LacksBase:
		return fmt.Errorf("%w: the bucket has the last writes, but the leader has not completed a base for them; "+
			`keep the data directories unless "queend bucket drill" succeeds`, backup.ErrNotBackedUp)
	case summary.Unmendable:
		return fmt.Errorf(`%w: the bucket has lost offloaded messages; see "queend bucket status"`,
			backup.ErrNotBackedUp)
	}
	return nil
}
