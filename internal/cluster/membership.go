package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"queend/internal/cluster/raftlog"
	"queend/internal/disk/datadir"
)

// membership is who belongs to the cluster, and the settings that must be the same on all members.
// Each change is a conf-change entry of Raft whose context is the whole result, as JSON. A value is
// never modified.
type membership struct {
	Version int          `json:"version"` // see MaxVersion
	Members []memberInfo `json:"members"` // in order of their ids
	Removed []uint64     `json:"removed,omitempty"`
	// Formed means that the cluster has had three voters.
	Formed bool `json:"formed,omitempty"`

	// The leader sets these to its own values.
	IDWindowSeconds int64  `json:"idWindowSeconds,omitempty"`
	KeyFingerprint  string `json:"keyFingerprint,omitempty"`
}

type memberInfo struct {
	ID      uint64 `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	// Replaces is the member that is removed when this learner has caught up.
	Replaces uint64 `json:"replaces,omitempty"`
}

// minVoters is the smallest cluster that survives the loss of a member.
const minVoters = 3

func (m membership) encode() []byte { return mustMarshal(m) }

// mustMarshal encodes a struct of this package, all of whose fields JSON can represent.
func mustMarshal(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}

// decodeMembership is the inverse of encode. No bytes are the membership of a member that has not
// joined yet.
func decodeMembership(text []byte) (m membership, err error) {
	if len(text) == 0 {
		return m, nil
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return m, fmt.Errorf("%w: the list of members: %w", datadir.ErrDamaged, err)
	}
	if m.Version > MaxVersion {
		return m, fmt.Errorf("%w: the cluster has version %d, this program knows up to %d", datadir.ErrFormat, m.Version, MaxVersion)
	}
	return m, nil
}

// decodeChange returns the change in a conf-change entry, and its result.
func decodeChange(e *raftpb.Entry) (*raftpb.ConfChange, membership, error) {
	change := &raftpb.ConfChange{}
	if err := proto.Unmarshal(e.Data, change); err != nil {
		return nil, membership{}, fmt.Errorf("%w: entry %d: %w", datadir.ErrDamaged, e.GetIndex(), err)
	}
	m, err := decodeMembership(change.Context)
	return change, m, err
}

// membershipAt returns the membership as of a committed entry.
func membershipAt(log *raftlog.Log, index uint64) (membership, error) {
	for _, e := range slices.Backward(log.ConfChanges()) {
		if e.GetIndex() <= index {
			_, m, err := decodeChange(e)
			return m, err
		}
	}
	return decodeMembership(log.Base().Config)
}

// find returns the member with an id. Its ID is 0 if there is none.
func (m membership) find(id uint64) memberInfo {
	if i := slices.IndexFunc(m.Members, func(x memberInfo) bool { return x.ID == id }); i >= 0 {
		return m.Members[i]
	}
	return memberInfo{}
}

// at returns the member with an address. Its ID is 0 if there is none.
func (m membership) at(address string) memberInfo {
	if i := slices.IndexFunc(m.Members, func(x memberInfo) bool { return x.Address == address }); i >= 0 {
		return m.Members[i]
	}
	return memberInfo{}
}

func (m membership) voters() (ids []uint64) {
	for _, x := range m.Members {
		if x.Voter {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

func (m membership) majority() int { return len(m.voters())/2 + 1 }

func (m membership) confState() *raftpb.ConfState {
	state := &raftpb.ConfState{Voters: m.voters()}
	for _, x := range m.Members {
		if !x.Voter {
			state.Learners = append(state.Learners, x.ID)
		}
	}
	return raftpb.EnsureConfState(state)
}

// idWindow returns IDWindowSeconds. Until a leader has set it, members keep every id.
func (m membership) idWindow() int64 {
	const century = 100 * 365 * 24 * 3600
	return cmp.Or(m.IDWindowSeconds, century)
}

// with returns the membership in which a member is added or changed.
func (m membership) with(x memberInfo) membership {
	m.Members = append(m.others(x.ID), x)
	slices.SortFunc(m.Members, func(a, b memberInfo) int { return cmp.Compare(a.ID, b.ID) })
	m.Formed = m.Formed || len(m.voters()) >= minVoters
	return m
}

// without returns the membership in which a member is removed for good.
func (m membership) without(id uint64) membership {
	m.Members, m.Removed = m.others(id), append(slices.Clone(m.Removed), id)
	return m
}

func (m membership) others(id uint64) []memberInfo {
	return slices.DeleteFunc(slices.Clone(m.Members), func(x memberInfo) bool { return x.ID == id })
}
