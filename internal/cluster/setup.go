package cluster

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"

	"queend"
	"queend/internal/broker"
	"queend/internal/cluster/peer"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// Identity says who a member is.
type Identity = datadir.Identity

// IsMember reports whether a directory, which need not exist, is that of a cluster member.
func IsMember(dir string) (bool, error) {
	format, err := datadir.ReadFormat(dir)
	return format == datadir.MemberFormat, err
}

// lockMember locks the directory of a member and reads its identity.
func lockMember(dir datadir.MemberDir) (*datadir.Dir, Identity, error) {
	if is, err := IsMember(dir.Path); !is {
		return nil, Identity{}, cmp.Or(err, fmt.Errorf("%w: %s is not a member's directory: prepare it with \"queend cluster init\" or \"queend cluster join\"", ErrSetup, dir.Path))
	}
	lock, err := datadir.Lock(dir.Path)
	if err != nil {
		return nil, Identity{}, err
	}
	id, err := dir.ReadIdentity()
	if err != nil {
		lock.Close()
		return nil, Identity{}, err
	}
	return lock, id, nil
}

// Init makes the directory c.Dir the only member of a new cluster. It may be empty, or hold the data
// of a stopped single node. If it is such a member already, Init changes nothing and created is false.
//
// The member's log begins after a snapshot, so that those who join are sent the existing data.
func Init(c engine.Config, advertise string) (id Identity, created bool, err error) {
	return initAt(c, advertise, MaxVersion)
}

// InitBytes estimates the disk space that Init needs for a directory. It links the segment files, copies
// the log, and writes two checkpoints like those that are there.
func InitBytes(dir string) (int64, error) {
	return datadir.Size(filepath.Join(dir, "wal"), filepath.Join(dir, "checkpoints"))
}

func initAt(c engine.Config, advertise string, version int) (id Identity, created bool, err error) {
	random := orRandom(c.Rand)
	id = Identity{Cluster: newClusterID(random), Member: newMemberID(random), Address: advertise}
	if err := checkAdvertised(id); err != nil {
		return id, false, err
	}
	if is, err := IsMember(c.Dir); err == nil && !is { // prepare reports the error
		if err := broker.MigrateSpoolFiles(c); err != nil {
			return id, false, err
		}
	}
	return prepare(c.Dir, id, func(dir datadir.MemberDir) (raftlog.Base, error) {
		if err := linkFiles(dir.Path, dir.Incoming()); err != nil {
			return raftlog.Base{}, err
		}
		lsn, err := convert(c, dir.Incoming(), nil)
		founder := membership{Version: version}.with(memberInfo{ID: id.Member, Address: advertise, Voter: true})
		return raftlog.Base{Index: 1, Term: 1, LSN: lsn, Config: founder.encode()}, err
	})
}

// Join prepares an empty directory for a member that will ask to join through a peer when it starts.
// If it has been prepared already, Join changes nothing but the peer, and created is false.
func Join(dir, advertise, peer string) (id Identity, created bool, err error) {
	return join(dir, advertise, peer, orRandom(nil))
}

func join(path, advertise, via string, random *rand.Rand) (Identity, bool, error) {
	id := Identity{Member: newMemberID(random), Address: advertise, Peer: via}
	if err := checkJoin(id); err != nil {
		return id, false, err
	}
	return prepareJoin(path, id)
}

func checkJoin(id Identity) error {
	if err := peer.CheckAddress(id.Peer); err != nil {
		return fmt.Errorf("%w: the peer: %w", ErrSetup, err)
	}
	if id.Peer == id.Address {
		return fmt.Errorf("%w: the peer must be another member than this one, but both are %s", ErrSetup, id.Peer)
	}
	return checkAdvertised(id)
}

func checkAdvertised(id Identity) error {
	if err := peer.CheckAddress(id.Address); err != nil {
		return fmt.Errorf("%w: the advertised address: %w", ErrSetup, err)
	}
	return nil
}

func prepareJoin(path string, id Identity) (Identity, bool, error) {
	return prepare(path, id, func(datadir.MemberDir) (raftlog.Base, error) {
		for _, part := range datadir.SingleNodeParts {
			if empty, err := datadir.IsEmpty(filepath.Join(path, part)); !empty || err != nil {
				return raftlog.Base{}, cmp.Or(err, fmt.Errorf("%w: %s holds the data of a single node, which joining would replace: "+
					"join with an empty directory, or found a cluster with this data by \"queend cluster init\"", ErrSetup, path))
			}
		}
		return raftlog.Base{}, nil
	})
}

func orRandom(random *rand.Rand) *rand.Rand {
	return cmp.Or(random, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())))
}

// maxMemberID keeps an id short enough to type, and exact as a number in JSON.
const maxMemberID = math.MaxInt32

func newMemberID(random *rand.Rand) uint64 { return 1 + random.Uint64N(maxMemberID) }

func newClusterID(random *rand.Rand) (id queend.ID) {
	binary.BigEndian.PutUint64(id[:8], random.Uint64())
	binary.BigEndian.PutUint64(id[8:], random.Uint64())
	return id
}

// prepare makes a directory a member's. stage fills the incoming directory and returns the base of
// the Raft log. FORMAT changes last, so after a crash the directory is what it was before.
func prepare(path string, id Identity, stage func(datadir.MemberDir) (raftlog.Base, error)) (_ Identity, created bool, err error) {
	dir := datadir.MemberDir{Path: path}
	if is, err := IsMember(path); is || err != nil {
		if err == nil {
			id, err = repeat(dir, id)
		}
		return id, false, err
	}
	lock, err := datadir.Open(path)
	if err != nil {
		return id, false, err
	}
	defer lock.Close()
	if err := os.RemoveAll(dir.Incoming()); err != nil {
		return id, false, err
	}
	base, err := stage(dir)
	if err == nil {
		err = raftlog.Create(datadir.RaftLog(dir.Incoming()), base)
	}
	if err != nil {
		return id, false, errors.Join(err, os.RemoveAll(dir.Incoming()))
	}
	replica, err := dir.Install()
	if err != nil {
		return id, false, err
	}
	if err := errors.Join(raftlog.WriteVote(dir.Vote(), raftlog.Vote{Term: base.Term}), dir.WriteIdentity(id)); err != nil {
		return id, false, errors.Join(err, os.RemoveAll(replica))
	}
	if err := lock.MarkAsMember(); err != nil {
		return id, false, err
	}
	return id, true, dir.RemoveReplaced(replica) // after a crash, the first start does this
}

// repeat checks that a member's directory is what a repeated command asks for.
func repeat(dir datadir.MemberDir, wanted Identity) (Identity, error) {
	id, err := dir.ReadIdentity()
	switch {
	case err != nil:
		return id, err
	case id.Disqualified != "":
		return id, disqualifiedError(id, id.Disqualified)
	case id.Address != wanted.Address:
		return id, fmt.Errorf("%w: %s belongs to member %d at %s, and can be neither moved to %s nor copied: "+
			"join with an empty directory", ErrSetup, dir.Path, id.Member, id.Address, wanted.Address)
	case id.Peer != "" && wanted.Peer == "":
		return id, fmt.Errorf("%w: %s was prepared to join the cluster of %s, so it cannot found one: "+
			"start it, or use another directory", ErrSetup, dir.Path, id.Peer)
	case id.Peer == "" && wanted.Peer != "":
		return id, fmt.Errorf("%w: %s has founded the cluster %s, so it cannot join one: "+
			"start it, or join with an empty directory", ErrSetup, dir.Path, id.Cluster)
	case id.Peer == wanted.Peer:
		return id, nil
	}
	id.Peer = wanted.Peer
	return id, rewriteIdentity(dir, id)
}

// rewriteIdentity changes the identity of a member that is not running.
func rewriteIdentity(dir datadir.MemberDir, id Identity) error {
	lock, err := datadir.Lock(dir.Path)
	if err != nil {
		return err
	}
	defer lock.Close()
	return dir.WriteIdentity(id)
}
