package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend"
	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/log"
)

// Replacement describes a new member that takes the place of a lost or damaged one.
type Replacement struct {
	Dir  string // empty, or with the files of the stopped old member
	Peer string // a member that runs

	// Advertise and Member default to what the directory says of the old member. Without Member, the
	// member at Advertise is replaced.
	Advertise string
	Member    uint64

	// Confirm, if set, is called before the old member's files are moved, and may refuse that.
	Confirm func() error
}

// CopySpace compares the size of a new copy of the data with the space beside the files of a member.
type CopySpace struct {
	Need int64 // 0 if the directory gives no clue
	Room int64 // until the disk is nearly full
	Free int64
}

// MeasureCopy returns the CopySpace of the directory c.Dir, which may be damaged in any way. With an
// error it returns what it could measure: Need may then be wrong, and the space too high.
func MeasureCopy(c engine.Config) (CopySpace, error) {
	need, sizeErr := replicaBytes(datadir.MemberDir{Path: c.Dir})
	space, diskErr := engine.MeasureDisk(&c)
	return CopySpace{Need: need, Room: space.Room, Free: space.Free}, errors.Join(sizeErr, diskErr)
}

// replicaBytes estimates the size of a member's data from its own files, or returns 0 without a replica.
// Messages that were flushed after the last checkpoint count twice: in their segment file and in the log.
func replicaBytes(dir datadir.MemberDir) (int64, error) {
	replica, err := dir.Replica()
	if errors.Is(err, datadir.ErrDamaged) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	files, filesErr := datadir.Releasable(replica)
	unflushed, logErr := unflushedBytes(replica)
	return files + unflushed, errors.Join(filesErr, logErr)
}

// unflushedBytes returns the size of the entries after a replica's newest readable checkpoint.
func unflushedBytes(replica string) (n int64, err error) {
	found, findErr := datadir.FindChains((&datadir.Dir{Path: replica}).Checkpoints())
	if errors.Is(findErr, os.ErrNotExist) { // no checkpoint covers any entry
		findErr = nil
	}
	var covered queend.LSN
	if len(found.Chains) > 0 {
		covered = found.Best().LSN()
		if found.Best().Newest().Serial == found.Serial { // older files do not change the result
			found.Why = nil
		}
	}
	err = raftlog.Read(datadir.RaftLog(replica), func(e *raftpb.Entry) error {
		return visitRecords(e, covered, math.MaxUint64, func(_ queend.LSN, rec []byte) error {
			n += int64(len(rec))
			return nil
		})
	})
	return n, errors.Join(append(found.Why, findErr, err)...)
}

// IsHealthy reports whether a stopped member has the cluster's data, and could start with it. It reads
// every file.
func IsHealthy(dir string) (bool, error) {
	if err := verify(dir); errors.Is(err, datadir.ErrLocked) {
		return false, err
	} else if err != nil {
		return false, nil
	}
	replica, err := datadir.MemberDir{Path: dir}.Replica()
	if err != nil {
		return false, err
	}
	return datadir.Exists(filepath.Join(replica, "checkpoints"))
}

// Replace prepares a directory for a member with a new id, which removes the old one when it joins. It
// moves the old files into a subdirectory and returns that in kept, because they must not be deleted
// before the removal is committed (CL21, CL22). It can be repeated until the new member has started.
func Replace(r Replacement) (id Identity, kept string, err error) {
	dir := datadir.MemberDir{Path: r.Dir}
	old, unknown := dir.ReadIdentity() // the file may be what is damaged
	id = Identity{Member: newMemberID(orRandom(nil)), Address: cmp.Or(r.Advertise, old.Address), Peer: r.Peer}
	if id.Address == "" {
		return id, "", fmt.Errorf("%w: give the address of the new member with -advertise, because the old one's cannot be read: %v", ErrSetup, unknown)
	}
	unused := unknown == nil && old.Cluster.IsZero() // it was prepared, and has never reached a cluster
	switch {
	case r.Member != 0:
		id.Replaces = strconv.FormatUint(r.Member, 10)
	case unused:
		id.Replaces = cmp.Or(old.Replaces, id.Address)
	default:
		id.Replaces = cmp.Or(old.Address, id.Address)
	}
	if err := checkJoin(id); err != nil {
		return id, "", err
	}
	if unused {
		id.Member = old.Member
		return id, "", rewriteIdentity(dir, id)
	}
	if kept, err = setAside(dir, r.Confirm); err != nil {
		return id, "", err
	}
	id, _, err = prepareJoin(r.Dir, id)
	return id, kept, err
}

func setAside(dir datadir.MemberDir, confirm func() error) (kept string, err error) {
	if has, err := dir.HasMemberFiles(); !has {
		return "", err
	}
	if confirm != nil {
		if err := confirm(); err != nil {
			return "", err
		}
	}
	lock, err := datadir.Lock(dir.Path)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	return dir.SetAside()
}

// Survivor describes the directory of a member from which a cluster is recovered by force.
type Survivor struct {
	Identity
	Others []string // the addresses of the other members

	// The survivor with the highest LastTerm, and of those the highest LastIndex, has lost least.
	LastTerm, LastIndex uint64
	Uncommitted         uint64 // entries that it does not know to be committed
	LSN                 queend.LSN
}

// Recover makes a stopped member the only voter of a new cluster, for when the majority is lost for
// good. It takes the member's whole log as committed. Writes that only the others had are lost, though
// they were acknowledged (CL24). It changes nothing unless confirm returns nil.
func Recover(config engine.Config, confirm func(Survivor) error) (id Identity, err error) {
	config.Manual, config.Sync = true, log.SyncAlways
	c := newCore(Config{Broker: config}, nil)
	if c.lock, c.identity, err = lockMember(c.dir); err != nil {
		return id, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	survivor, err := c.examineSurvivor()
	if err != nil {
		return id, err
	}
	if err := confirm(survivor); err != nil {
		return id, err
	}
	return c.foundAgain()
}

// examineSurvivor checks that the member's state loads.
func (c *core) examineSurvivor() (s Survivor, err error) {
	if err := c.openDisk(); err != nil {
		return s, err
	}
	if c.disk.released {
		return s, fmt.Errorf("%w: %s has deleted its outdated data to make room for a snapshot, which has not arrived: "+
			"recover from another member, or restore a backup", ErrSetup, c.dir.Path)
	}
	if !c.hasState() {
		return s, fmt.Errorf("%w: %s has never received the cluster's data, so nothing can be recovered from it. "+
			"If \"queend cluster replace\" has been run on it, recover from its subdirectory replaced-1", ErrSetup, c.dir.Path)
	}
	if c.members, err = membershipAt(c.disk.log, c.lastIndex); err != nil {
		return s, err
	}
	if c.tenure, err = c.keeper.load(c.disk.replica, c.disk.log, c.members, c.identity.Cluster); err != nil {
		return s, err
	}
	s = Survivor{
		Identity: c.identity, LastTerm: c.termAt(c.lastIndex), LastIndex: c.lastIndex, Uncommitted: c.lastIndex - c.applied,
		LSN: c.disk.log.LSNAt(c.lastIndex),
	}
	if state := c.tenure.stream.Last(); state > s.LSN {
		return s, fmt.Errorf("%w: the log in %s ends with record %d, before its state at record %d, because the member stopped right after a snapshot: "+
			"recover from another member, or restore a backup", ErrSetup, c.dir.Path, s.LSN, state)
	}
	for _, m := range c.members.others(c.identity.Member) {
		s.Others = append(s.Others, m.Address)
	}
	return s, nil
}

// foundAgain ends the log with a committed change to a membership of one. No other member will ever
// see that entry, because those who join begin with a later snapshot.
func (c *core) foundAgain() (Identity, error) {
	random := orRandom(c.config.Broker.Rand)
	id := Identity{Cluster: newClusterID(random), Member: newMemberID(random), Address: c.identity.Address}
	members := c.members
	members.Members, members.Removed, members.Formed = []memberInfo{{ID: id.Member, Address: id.Address, Voter: true}}, nil, false
	change, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(id.Member), Context: members.encode()})
	if err != nil {
		return id, err
	}
	// From here on the directory must not rejoin the old cluster, whatever happens.
	interrupted := c.identity
	interrupted.Disqualified = "a forced recovery was interrupted, which \"queend cluster recover\" can complete"
	if err := c.dir.WriteIdentity(interrupted); err != nil {
		return id, err
	}
	term, index := c.term+1, c.lastIndex+1
	if err := raftlog.WriteVote(c.dir.Vote(), raftlog.Vote{Term: term}); err != nil {
		return id, err
	}
	entry := &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Term: &term, Index: &index, Data: change}
	if err := c.disk.log.Append([]*raftpb.Entry{entry}, index); err != nil {
		return id, err
	}
	return id, c.dir.WriteIdentity(id)
}
