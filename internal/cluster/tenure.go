package cluster

import (
	"errors"
	"math"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster/raftlog"
)

// keeper loads, feeds, promotes and retires the broker, and passes its records on to Raft.
type keeper struct {
	*shared
	clock    *wallClock
	handover *handover
	receiver *receiver
	guards   *guards

	rounds uint64 // of ReadIndex
}

// tenure is the life of one broker on this member. It follows, may then lead for one term, and ends
// by being retired.
type tenure struct {
	replica *broker.Replica
	stream  *stream
	logEnd  queend.LSN // the last record that the log had when the broker was loaded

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
	if members.Version == MaxVersion {
		t.replica.NoteUpgrade()
	}
}

// load opens the broker of a replica directory. It does not use the core's lock.
func (k *keeper) load(dir string, log *raftlog.Log, members membership, cluster queend.ID) (*tenure, error) {
	config := k.config.Broker
	config.Dir, config.Objects.Cluster = dir, cluster
	stream := newStream(log, func() { k.do(func() {}) })
	replica, err := broker.OpenReplica(config, stream, members.idWindow())
	if err != nil {
		return nil, err
	}
	if err := recallDamage(dir, replica); err != nil {
		stream.retire()
		return nil, errors.Join(err, replica.Retire())
	}
	t := &tenure{replica: replica, stream: stream, logEnd: log.LSNAt(math.MaxUint64)}
	t.adopt(members)
	return t, nil
}

// advance starts the next step in the life of the broker, unless one is running.
func (k *keeper) advance() {
	if k.running[jobBroker] {
		return
	}
	switch t := k.tenure; {
	case t == nil:
		if k.hasState() && !k.handover.leaving && !k.receiver.installing {
			k.startLoad()
		}
	case t.retired():
		k.tenure = nil
		k.counters.Reloads++
		k.startJob(jobBroker, func() (func(), error) { return nil, t.replica.Retire() })
	case t.term != 0:
		if !t.serving && t.stream.Durable() >= t.moved {
			k.startServing(t)
		}
	case t.stream.Last() < k.disk.log.LSNAt(k.applied):
		if !t.replica.Backlogged() { // otherwise a later tick tries again
			k.startApply(t, k.disk.log.LSNAt(k.applied))
		}
	case k.leads() && k.guards.whyNotServing() == "":
		k.startTakeOver(t)
	}
}

func (k *keeper) startLoad() {
	dir, log, members, cluster := k.disk.replica, k.disk.log, k.members, k.identity.Cluster
	k.startJob(jobBroker, func() (func(), error) {
		t, err := k.load(dir, log, members, cluster)
		if err != nil {
			return nil, err
		}
		return func() {
			k.tenure = t
			t.adopt(k.members)
			if log != k.disk.log || k.receiver.installing {
				t.stream.retire()
			}
		}, nil
	})
}

// errPause ends an apply job early.
var errPause = errors.New("paused")

// startApply gives a follower's broker the committed records through an LSN.
func (k *keeper) startApply(t *tenure, through queend.LSN) {
	k.startJob(jobBroker, func() (func(), error) {
		err := t.stream.Read(t.stream.Last(), through, func(lsn queend.LSN, rec []byte) error {
			if t.retired() || t.replica.Backlogged() {
				return errPause
			}
			t.stream.count(len(rec))
			if err := t.replica.Apply(lsn, rec); err != nil || lsn != t.logEnd {
				return err
			}
			// The load has seen only a checkpoint. Later records are not checked, or a protection could not be turned
			// on by restarting one member after the other.
			return t.replica.CheckProtections()
		})
		if err == errPause {
			err = nil
		}
		return nil, err
	})
}

// startTakeOver lets a broker that has applied all committed records begin to plan. That must be the
// whole log, up to an entry of this term, so that no record of an earlier broker can follow (CL4).
func (k *keeper) startTakeOver(t *tenure) {
	wall, known := k.clock.takeOverTime(t.replica.Clock())
	if !known || !k.committedWholeLog() || !k.settingsAreOwn() || k.members.Version < minVersion {
		return
	}
	t.term, t.moved = k.term, t.stream.Last()
	t.stream.lead()
	k.startJob(jobBroker, func() (func(), error) {
		moved := t.replica.TakeOver(wall, k.config.MaxClockSkew.Microseconds())
		t.stream.wantAll()
		return func() { t.moved = moved }, nil
	})
}

func (k *keeper) startServing(t *tenure) {
	k.clock.share()
	k.startJob(jobBroker, func() (func(), error) {
		t.replica.Serve()
		t.stream.wantAll()
		return func() {
			t.serving = true
			k.logger.Info("cluster: this member leads and serves requests", "term", t.term)
		}, nil
	})
}

// serving returns the broker that takes requests, or nil.
func (k *keeper) serving() *broker.Broker {
	if t := k.tenure; t != nil && t.serving && !t.retired() && !k.handover.leaving && !k.handover.active {
		return t.replica.Broker
	}
	return nil
}

// local returns the broker that is loaded, or nil.
func (k *keeper) local() *broker.Broker {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t := k.tenure; t != nil && !t.retired() {
		return t.replica.Broker
	}
	return nil
}

// leading returns the replica that plans, or nil.
func (k *keeper) leading() *broker.Replica {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.shipper()
}

// shipper is leading for a caller that holds the lock.
func (k *keeper) shipper() *broker.Replica {
	if t := k.tenure; t != nil && t.serving && !t.retired() {
		return t.replica
	}
	return nil
}
