package erase

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Member is the Progress of a member of a cluster, as of its last report.
type Member struct {
	ID        uint64 // 0 for a single node
	Address   string
	Reachable bool
	Progress
}

// SetMembers tells a leader how far all members are, including itself. It may be called at any time.
func (svc *Service) SetMembers(members []Member) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.members = members
}

// Members returns what SetMembers was given. The caller must not change it.
func (svc *Service) Members() []Member {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.members
}

// Status says how far an erasure is.
type Status struct {
	Done    bool     // the data has left all files and all live objects
	Doing   string   // what must be done before the members can begin, if anything
	Pending []Member // those whose files may still have the data
	// BucketUntil is the wall time by which older backups and retired objects will have left the bucket, if the erasure
	// ends now and bases go on being made. It is 0 without a bucket.
	BucketUntil int64
}

// bucketDays is how many days more than QUEEN_BACKUP_DAYS a base or a retired object stays at most (OS16, OS29).
const bucketDays = 3

// Status refuses with CodeNotFound unless the queue has had an erasure with the id.
func (svc *Service) Status(ctx context.Context, tenant queend.ID, queue string, id int64) (s Status, err error) {
	var row state.Row
	var released, now int64
	svc.engine.Locked(func() {
		row, _ = svc.state.Rows.Get(rowOf(id))
		released, now = svc.released(), svc.engine.WallNow()
	})
	if x, err := decodeErasure(row); err != nil || x.Tenant != tenant || x.Name != queue {
		missing := engine.Refuse(engine.CodeNotFound, fmt.Sprintf("queue %.200q has no erasure %d", queue, id))
		return s, cmp.Or(svc.engine.AwaitAll(ctx), error(missing))
	}
	members := svc.Members()
	if svc.engine.Replica == nil {
		members = []Member{{Reachable: true, Progress: svc.Progress()}}
	}
	for _, m := range members {
		if m.Through < id {
			s.Pending = append(s.Pending, m)
		}
	}
	if released < id {
		s.Doing = svc.describeLeading(tenant, engine.ScopeOf(ctx))
	}
	s.Done = len(members) > 0 && len(s.Pending) == 0 // a new leader may not have been told of the members yet
	if svc.engine.Bucket != nil {
		s.BucketUntil = now + (svc.engine.Config.Objects.BackupDays+bucketDays)*state.Day
	}
	return s, svc.engine.AwaitAll(ctx)
}

// describeLeading keeps the names of timers and partitions from a caller who may not use their queue.
func (svc *Service) describeLeading(tenant queend.ID, scope queend.Scope) string {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	mayKnow := svc.leadsFor.Tenant == tenant && scope.Allows(svc.leadsFor.Name)
	if svc.leading != "" && !mayKnow {
		return "waiting for the erasure of another queue, whose failures are in the broker's log"
	}
	return cmp.Or(svc.leading, "beginning")
}
