package cluster

import (
	"errors"

	"queend"
	"queend/broker"
	"queend/internal/base/member"
	"queend/internal/base/raftlog"
)

// tenure is the life of one broker on this member. It follows, may then lead for one term, and ends
// by being retired.
type tenure struct {
	replica *broker.Replica
	stream  *stream

	term    uint64     // in which it plans; 0 while it follows
	moved   queend.LSN // the last record of its takeover
	serving bool       // it takes requests

	knowsFailure bool // see fitness.noteFailure

	inFlight []queend.LSN // the last record of each entry that is proposed and not yet committed
	round    []byte       // the id of the last ReadIndex round
}

func (t *tenure) retired() bool { return t.stream.Err() != nil }

// adopt gives the broker the settings that all members share.
func (t *tenure) adopt(members membership) {
	t.replica.SetIDWindow(members.idWindow())
	t.replica.SetMaxFormat(member.MaxFormat(members.Version))
}

// load opens the broker of a replica directory. It does not use the core's lock.
func (c *core) load(dir string, log *raftlog.Log, members membership) (*tenure, error) {
	config := c.config.Broker
	config.Dir, config.SpoolDir = dir, ""
	stream := newStream(log, func() { c.do(func() {}) })
	replica, err := broker.OpenReplica(config, stream, members.idWindow())
	if err != nil {
		return nil, err
	}
	if err := recallDamage(dir, replica); err != nil {
		stream.retire()
		return nil, errors.Join(err, replica.Retire())
	}
	t := &tenure{replica: replica, stream: stream}
	t.adopt(members)
	return t, nil
}

// manageBroker starts the next step in the life of the broker, unless one is running.
func (c *core) manageBroker() {
	if c.running[jobBroker] {
		return
	}
	switch t := c.tenure; {
	case t == nil:
		if c.hasState() && !c.guards.leaving && !c.snapshots.installing {
			c.startLoad()
		}
	case t.retired():
		c.tenure = nil
		c.counters.Reloads++
		c.startJob(jobBroker, func() (func(), error) { return nil, t.replica.Retire() })
	case t.term != 0:
		if !t.serving && t.stream.Durable() >= t.moved {
			c.startServing(t)
		}
	case t.stream.Last() < c.disk.log.LSNAt(c.applied):
		if !t.replica.Backlogged() { // otherwise a later tick tries again
			c.startApply(t, c.disk.log.LSNAt(c.applied))
		}
	case c.leads() && c.whyNotServing() == "":
		c.startTakeOver(t)
	}
}

func (c *core) startLoad() {
	dir, log, members := c.disk.replica, c.disk.log, c.members
	c.startJob(jobBroker, func() (func(), error) {
		t, err := c.load(dir, log, members)
		if err != nil {
			return nil, err
		}
		return func() {
			c.tenure = t
			t.adopt(c.members)
			if log != c.disk.log || c.snapshots.installing {
				t.stream.retire()
			}
		}, nil
	})
}

// errPause ends an apply job early.
var errPause = errors.New("paused")

// startApply gives a follower's broker the committed records through an LSN.
func (c *core) startApply(t *tenure, through queend.LSN) {
	c.startJob(jobBroker, func() (func(), error) {
		err := t.stream.Read(t.stream.Last(), through, func(lsn queend.LSN, rec []byte) error {
			if t.retired() || t.replica.Backlogged() {
				return errPause
			}
			t.stream.count(len(rec))
			return t.replica.Apply(lsn, rec)
		})
		if err == errPause {
			err = nil
		}
		return nil, err
	})
}

// startTakeOver lets a broker that has applied all committed records begin to plan. That must be the
// whole log, up to an entry of this term, so that no record of an earlier broker can follow (CL4).
func (c *core) startTakeOver(t *tenure) {
	wall, known := c.takeOverTime(t.replica.Clock())
	if !known || !c.committedWholeLog() || !c.settingsAreOwn() {
		return
	}
	t.term, t.moved = c.term, t.stream.Last()
	t.stream.lead()
	c.startJob(jobBroker, func() (func(), error) {
		moved := t.replica.TakeOver(wall, c.config.MaxClockSkew.Microseconds())
		t.stream.wantAll()
		return func() { t.moved = moved }, nil
	})
}

// committedWholeLog reports whether the log of this leader is committed to its end, which is then
// an entry of its own term.
func (c *core) committedWholeLog() bool {
	return c.applied == c.lastIndex && c.termAt(c.applied) == c.term
}

func (c *core) startServing(t *tenure) {
	c.shareWall()
	c.startJob(jobBroker, func() (func(), error) {
		t.replica.Serve()
		t.stream.wantAll()
		return func() {
			t.serving = true
			c.logger.Info("cluster: this member leads and serves requests", "term", t.term)
		}, nil
	})
}

// serving returns the broker that takes requests, or nil.
func (c *core) serving() *broker.Broker {
	if t := c.tenure; t != nil && t.serving && !t.retired() && !c.guards.leaving && !c.handover.active {
		return t.replica.Broker
	}
	return nil
}
