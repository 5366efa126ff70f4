package cluster

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/broker"
	"queend/internal/queue/erase"
)

// report is what each member sends to every other on each tick, as JSON. Raft's own messages pass
// only between the leader and each follower, and say nothing of clocks and disks.
type report struct {
	Wall int64  `json:"wall"`           // see Config.Wall
	Sent int64  `json:"sent,omitempty"` // the sender's monotonic time
	Echo int64  `json:"echo,omitempty"` // Sent of the last report that the sender has from the receiver
	Term uint64 `json:"term"`

	LastIndex uint64 `json:"lastIndex"` // of the last durable entry
	LastTerm  uint64 `json:"lastTerm"`
	Stable    uint64 `json:"stable"`  // the last entry that is committed and durable
	Applied   uint64 `json:"applied"` // the last entry whose records the broker has

	Loaded        bool  `json:"loaded,omitempty"`
	MayLead       bool  `json:"mayLead,omitempty"`
	DiskFull      bool  `json:"diskFull,omitempty"`
	SnapshotBytes int64 `json:"snapshotBytes,omitempty"`
	Damaged       bool  `json:"damaged,omitempty"`
	MaxVersion    int   `json:"maxVersion"`

	Trouble string `json:"trouble,omitempty"` // see fitness.trouble
	NoRoom  bool   `json:"noRoom,omitempty"`  // for a snapshot
	Hung    bool   `json:"hung,omitempty"`

	Memory broker.MemoryStatus `json:"memoryStatus,omitzero"`

	ReadsBucket bool   `json:"readsBucket,omitempty"` // see bucketAccess
	BucketError string `json:"bucketError,omitempty"`

	AwaitsShipping bool `json:"awaitsShipping,omitempty"` // see lastShipment

	Erasure erase.Progress `json:"erasure,omitzero"`

	WriteTime time.Duration `json:"writeTime,omitempty"` // the mean of the last writes
	LastWrite time.Duration `json:"lastWrite,omitempty"` // how long the latest one took

	Holding holding               `json:"holding,omitzero"`
	Digest  broker.PeriodicDigest `json:"digest,omitzero"`

	Settings Settings `json:"settings,omitzero"`

	// Only from the leader.
	Leads      bool          `json:"leads,omitempty"`
	NotServing string        `json:"notServing,omitempty"` // why it takes no requests
	Steady     int64         `json:"steady,omitempty"`     // the time of its broker, if that serves
	QuorumAge  time.Duration `json:"quorumAge,omitempty"`
	Shipped    queend.LSN    `json:"shipped,omitempty"`   // see broker.Replica.Shipped
	Committed  queend.LSN    `json:"committed,omitempty"` // the last such record, if there is a bucket
	Match      uint64        `json:"match,omitempty"`     // the last entry that the receiver has acknowledged

	Backup backup.Summary `json:"backup,omitzero"`
}

// ownReport describes this member.
func (c *core) ownReport() report {
	r := report{
		Wall: c.config.Wall(), Sent: c.now(), Term: c.term, Stable: c.applied, Leads: c.leads(), MayLead: c.guards.mayCampaign(),
		SnapshotBytes: c.receiver.bytes.Load(), Damaged: c.guards.damaged, MaxVersion: MaxVersion,
		DiskFull: c.room.full, Trouble: c.fitness.trouble(), NoRoom: c.receiver.shortage != nil, Hung: c.hung(),
	}
	r.Settings, r.Holding = c.config.Settings, c.room.holding
	r.ReadsBucket, r.BucketError = c.bucket.reads, c.bucket.failure
	r.AwaitsShipping = c.lastShipment.waiting
	r.Erasure = c.erasures.progress()
	r.WriteTime, r.LastWrite = c.disk.times.mean(0), c.disk.times[0]
	r.LastIndex, r.LastTerm = c.durableEnd()
	if t := c.tenure; t != nil && !t.retired() {
		r.Loaded, r.Digest, r.Applied = true, t.replica.PeriodicDigest(), c.brokerApplied()
		r.Memory = t.replica.Memory()
	}
	if b := c.keeper.serving(); b != nil {
		r.Steady = b.Clock().Now()
	}
	if shipper := c.keeper.shipper(); shipper != nil && c.config.Broker.Objects.Store != nil {
		r.Shipped = max(shipper.Shipped(), 1) // both keep the whole log, but 0 would not be sent
		r.Committed, r.Backup = shipper.Committed(), shipper.BackupSummary()
	}
	if r.Leads {
		r.NotServing, r.QuorumAge = c.route.Load().Why, c.peers.quorumAge()
	}
	return r
}

func (c *core) sendReports() {
	r := c.ownReport()
	c.clock.noteSteady(&r)
	c.lastShipment.remember(&r)
	send := func(to uint64) {
		r.Echo = c.peers.of(to).Sent
		if r.Leads {
			r.Match = c.peers.matchOf(to)
		}
		c.host.sendReport(to, c.peers.addressOf(to), mustMarshal(r))
	}
	for _, m := range c.members.Members {
		if m.ID != c.self {
			send(m.ID)
		}
	}
	// A member that joins does not know the others yet, so it answers those that report to it.
	for _, id := range slices.Sorted(maps.Keys(c.peers.byID)) {
		unlisted := id != 0 && id != c.self && c.members.find(id).ID == 0
		if unlisted && (id == c.leader || c.joining() && c.peers.heardFrom(c.peers.of(id))) {
			send(id)
		}
	}
}

// receiveReport takes the report of a member at an address.
func (c *core) receiveReport(from uint64, address string, text []byte) {
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		c.logger.Warn("cluster: the report of a member is invalid", "id", from, "error", err)
		return
	}
	c.do(func() {
		p, own := c.peers.of(from), c.ownReport()
		c.noteShipping(&r, &p.report)
		p.address, p.report, p.reported, p.reportedAt, p.lost = address, r, true, c.now(), false
		if r.Loaded {
			p.memory = r.Memory
		}
		p.offset = time.Duration(r.Wall-own.Wall) * time.Microsecond
		c.clock.noteSteady(&r)
		c.peers.compareDigests(from, own.Digest, r.Digest)
		if r.Leads && r.Term >= c.term && c.guards.remembers(r.Match) && c.peers.caughtUp() {
			c.guards.cautious = false
		}
		if t := c.tenure; t != nil && t.term == 0 && r.Shipped != 0 && r.Term >= c.term {
			t.replica.SetShipped(r.Shipped)
			t.replica.SetBackupSummary(r.Backup)
		}
		if r.Leads && own.Applied+readyLag >= r.Stable {
			c.currentAt = c.now()
		}
	})
}
