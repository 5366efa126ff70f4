package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"queend/internal/cluster"
)

// A member of a cluster. A single node has no samples of these.
var (
	raftIsLeader  = gauge("queend_raft_is_leader", "1 while this member leads the cluster.")
	raftHasLeader = gauge("queend_raft_has_leader", "1 while this member knows a leader.")
	raftReady     = gauge("queend_raft_ready", "1 while this member is ready for requests.")
	raftTerm      = gauge("queend_raft_term", "The current Raft term.")
	raftCommit    = gauge("queend_raft_commit_index", "Index of the last entry that this member knows to be committed.")
	raftApplied   = gauge("queend_raft_applied_index", "Index of the last entry that this member has applied.")
	raftSpare     = gauge("queend_raft_spare_members", "Voters that may still fail before the majority is lost; negative without one.")
	raftVersion   = gauge("queend_raft_cluster_version", "The cluster version, which bounds what the members write.")
	raftDiffering = gauge("queend_raft_differing_settings", "Settings that differ between the reachable members.")
	raftMaxSkew   = gauge("queend_raft_max_clock_skew_seconds", "QUEEN_RAFT_MAX_CLOCK_SKEW_MS of this member.")

	memberLeader    = gauge("queend_raft_member_leader", "1 for the member that this one takes for the leader.", "member", "address")
	memberVoter     = gauge("queend_raft_member_voter", "1 for a voter and 0 for a learner.", "member", "address")
	memberReachable = gauge("queend_raft_member_reachable", "1 while this member hears from that one.", "member", "address")
	memberProblem   = gauge("queend_raft_member_problem", "1 while the member is reachable but cannot be counted on; /health says why.", "member", "address")
	memberLag       = gauge("queend_raft_member_lag_entries", "Committed entries that the member has not applied.", "member", "address")
	memberClock     = gauge("queend_raft_member_clock_offset_seconds", "The member's wall clock minus that of this one.", "member", "address")
	memberSnapshot  = gauge("queend_raft_member_snapshot_bytes", "Bytes that the member has received of a snapshot in progress.", "member", "address")
	memberDamaged   = gauge("queend_raft_member_damaged", "1 if the member has found a damaged segment file.", "member", "address")
	memberDiverged  = gauge("queend_raft_member_diverged", "1 if the member's digest differed from that of this one at the same record.", "member", "address")
	memberVersion   = gauge("queend_raft_member_max_version", "The highest cluster version that the member's program knows; 0 until it has reported.", "member", "address")

	raftElections = counter("queend_raft_elections_total", "Terms in which this member has learned of a leader since its start.")
	raftReloads   = counter("queend_raft_reloads_total", "Times that this member has loaded its state again since its start.")
	raftSnapshots = counter("queend_raft_snapshots_total", "Snapshots that this member has sent or received since its start.", "direction")
	raftForwarded = counter("queend_raft_forwarded_requests_total", "Requests that this member has sent to the leader.")
	raftUnknown   = counter("queend_raft_unknown_outcomes_total", "Requests of this member's clients that ended in outcome_unknown.")
)

// WatchCluster adds the metrics of a cluster member to every further scrape.
func (m *Registry) WatchCluster(status func() cluster.Status, maxClockSkew time.Duration) {
	m.maxClockSkew.Store(int64(maxClockSkew))
	m.cluster.Store(&status)
}

// CountForwarded counts a request that was sent to the leader.
func (m *Registry) CountForwarded() { m.forwarded.Add(1) }

// raftMetrics returns nothing on a single node.
func (m *Registry) raftMetrics() []prometheus.Metric {
	status := m.cluster.Load()
	if status == nil {
		return nil
	}
	s := (*status)()
	out := []prometheus.Metric{
		raftIsLeader.sample(oneIf(s.Role == cluster.RoleLeader)), raftHasLeader.sample(oneIf(s.Leader != 0)), raftReady.sample(oneIf(s.Ready)),
		raftTerm.sample(float64(s.Term)), raftCommit.sample(float64(s.Commit)), raftApplied.sample(float64(s.Applied)), raftSpare.sample(float64(s.Spare)),
		raftElections.sample(float64(s.Counters.Elections)), raftReloads.sample(float64(s.Counters.Reloads)),
		raftSnapshots.sample(float64(s.Counters.SnapshotsSent), "sent"), raftSnapshots.sample(float64(s.Counters.SnapshotsReceived), "received"),
		raftForwarded.sample(float64(m.forwarded.Load())), raftUnknown.sample(float64(m.unknown.Load())),
		raftVersion.sample(float64(s.Version)), raftMaxSkew.sample(time.Duration(m.maxClockSkew.Load()).Seconds()),
		raftDiffering.sample(float64(len(s.Differences))),
	}
	for _, peer := range s.Members {
		labels := []string{strconv.FormatUint(peer.ID, 10), peer.Address}
		out = append(out, memberLeader.sample(oneIf(peer.Leader), labels...), memberVoter.sample(oneIf(peer.Voter), labels...),
			memberReachable.sample(oneIf(peer.Reachable), labels...), memberLag.sample(float64(peer.Lag), labels...),
			memberClock.sample(peer.ClockOffset.Seconds(), labels...), memberSnapshot.sample(float64(peer.SnapshotBytes), labels...),
			memberDamaged.sample(oneIf(peer.Damaged), labels...), memberDiverged.sample(oneIf(peer.Diverged), labels...),
			memberVersion.sample(float64(peer.MaxVersion), labels...), memberProblem.sample(oneIf(peer.Problem != ""), labels...))
	}
	return out
}
