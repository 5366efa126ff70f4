package cluster

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// shared is the state that all parts of a core work on. Each of them embeds it.
type shared struct {
	config Config
	host   host
	logger *slog.Logger
	meters *engine.Meters
	dir    datadir.MemberDir
	self   uint64
	keys   []string // the fingerprints of the encryption keys, the current one first

	// afterInput is core.advance. It is the only way from a part back to the core.
	afterInput func()

	mu       sync.Mutex // guards the rest, and the fields of all parts
	identity datadir.Identity
	raft     *raft.RawNode
	stopped  bool
	running  [jobKinds]bool
	ticks    uint64

	// Raft's state as of the last step. lastIndex includes entries that are not durable yet.
	term, leader, lastIndex uint64
	state                   raft.StateType
	leaderAt                int64 // when a leader was last known

	// applied is the last entry that is committed, durable here, and known to the core. The broker may
	// not have its records yet.
	applied    uint64
	advancedAt int64 // when the log was last seen to be committed whole, or applied rose
	members    membership

	disk     disk
	tenure   *tenure // nil while no broker is loaded
	counters Counters
}

// jobKind is a kind of work that waits for the disk or the broker. One job of each kind runs at a
// time.
type jobKind int

const (
	jobWrite   jobKind = iota // see storage.go
	jobBroker                 // see tenure.go
	jobCleanup                // deleting log and old replicas
	jobRead                   // see catchup.go
	jobEncode                 // see propose.go
	jobMeasure                // see space.go
	jobKinds
)

// meteredAs names the jobs in metrics and profiles.
var meteredAs = [jobKinds]engine.TaskKind{
	jobWrite: engine.TaskRaftWrite, jobBroker: engine.TaskReplica, jobCleanup: engine.TaskRaftCleanup,
	jobRead: engine.TaskRaftRead, jobEncode: engine.TaskRaftEncode, jobMeasure: engine.TaskRaftMeasure,
}

// brokerApplied returns the last entry whose records the loaded broker has, or 0.
func (sh *shared) brokerApplied() uint64 {
	if t := sh.tenure; t != nil && !t.retired() {
		return min(sh.disk.log.IndexThrough(t.stream.Last()), sh.applied)
	}
	return 0
}

// now returns the monotonic time in microseconds.
func (sh *shared) now() int64 { return sh.config.Broker.Now() }

// joining reports whether this member lacks its first snapshot, which brings the list of members.
func (sh *shared) joining() bool { return len(sh.members.Members) == 0 }

// since returns the time that has passed since a value of now.
func (sh *shared) since(then int64) time.Duration {
	return time.Duration(sh.now()-then) * time.Microsecond
}

// do runs one input, unless the member has stopped.
func (sh *shared) do(input func()) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if !sh.stopped {
		input()
		sh.afterInput()
	}
}

func (sh *shared) leads() bool { return sh.state == raft.StateLeader }

// startJob runs work without the lock, and then what it returns with the lock. An error stops the
// member. The second part also runs on a member that has stopped, so that close finds what the job
// has opened.
func (sh *shared) startJob(kind jobKind, work func() (finish func(), err error)) {
	sh.running[kind] = true
	sh.host.start(kind, func() {
		finish, err := work()
		sh.mu.Lock()
		defer sh.mu.Unlock()
		sh.running[kind] = false
		if finish != nil {
			finish()
		}
		if err != nil {
			sh.fail(err)
		}
		sh.afterInput()
	})
}

// startCleanup starts a job whose failure only wastes disk space.
func (sh *shared) startCleanup(work func() error) {
	sh.startJob(jobCleanup, func() (func(), error) {
		if err := work(); err != nil {
			sh.logger.Error("cluster: files that are no longer needed could not be deleted", "error", err)
		}
		return nil, nil
	})
}

// fail stops the member for good, and reports why.
func (sh *shared) fail(err error) {
	if !sh.stopped && sh.config.Broker.OnFail != nil {
		sh.config.Broker.OnFail(err)
	}
	sh.halt()
}

// halt makes the core ignore all further input, and ends the waits of its broker.
func (sh *shared) halt() {
	sh.stopped = true
	if sh.tenure != nil {
		sh.tenure.stream.retire()
	}
}

// disqualify stops the member, and keeps it from starting again under a leader that knows less. This
// is the one write under the core's lock, which nothing needs any more.
func (sh *shared) disqualify(why string) {
	id := sh.identity
	id.Disqualified = why
	sh.fail(errors.Join(disqualifiedError(id, why), sh.dir.WriteIdentity(id)))
}

func (sh *shared) whoAmI() Identity {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.identity
}

// committedWholeLog reports whether the log of this leader is committed to its end, which is then
// an entry of its own term.
func (sh *shared) committedWholeLog() bool {
	return sh.applied == sh.lastIndex && sh.termAt(sh.applied) == sh.term
}

// hasClusterKey reports whether this member can decrypt what the last leader has encrypted (CL27).
func (sh *shared) hasClusterKey() bool {
	return sh.members.KeyFingerprint == "" || slices.Contains(sh.keys, sh.members.KeyFingerprint)
}

func (sh *shared) ownSettings() (idWindowSeconds int64, keyFingerprint string) {
	return cmp.Or(sh.config.Broker.TxnWindowSeconds, engine.DefaultTxnWindowSeconds), sh.keys[0]
}

func (sh *shared) settingsAreOwn() bool {
	window, key := sh.ownSettings()
	return sh.members.IDWindowSeconds == window && sh.members.KeyFingerprint == key
}

// fingerprint identifies a key without revealing it. That of no key is empty.
func fingerprint(key []byte) string {
	if key == nil {
		return ""
	}
	sum := sha256.Sum256(append([]byte("queend key fingerprint\x00"), key...))
	return hex.EncodeToString(sum[:8])
}
