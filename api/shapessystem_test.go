package api

import (
	"queend/api/internal/adminapi"
	"queend/api/wire"
)

type healthAnswer struct {
	Status     string `json:"status" enum:"healthy degraded unhealthy settling restoring"`
	Database   string `json:"database" enum:"connected disconnected"`
	Engine     string `json:"engine"`
	Version    string `json:"version"`
	Progress   string `json:"progress,omitempty"`
	Fsync      string `json:"fsync,omitempty"`
	Writer     string `json:"walWriter,omitempty" enum:"tidwall direct"`
	Encryption string `json:"encryption,omitempty" enum:"off on plaintext wrong_key"`
	KeyError   string `json:"encryptionError,omitempty"`
	Disk       struct {
		Used float64 `json:"usedPct"`
		Full bool    `json:"full"`
	} `json:"disk,omitzero"`
	Memory struct {
		Used    float64 `json:"usedPct"`
		Level   string  `json:"level" enum:"ok high full exhausted"`
		Warning string  `json:"warning,omitempty"`
	} `json:"memory,omitzero"`
	Damaged []string `json:"damaged,omitempty"`
	Lost    []string `json:"lost,omitempty"`
	Held    bool     `json:"held,omitempty"`
	Failing []struct {
		Operation string `json:"operation"`
		Error     string `json:"error"`
	} `json:"failing,omitempty"`
	Clock struct {
		Offset     float64      `json:"offsetSeconds"`
		LastStep   float64      `json:"lastStepSeconds,omitempty"`
		LastStepAt wire.Instant `json:"lastStepAt,omitempty"`
	} `json:"clock,omitzero"`
	Reason string              `json:"reason,omitempty"`
	Raft   adminapi.RaftHealth `json:"raft,omitzero"`
}

// membershipRefusal lacks ok if the token was refused.
type membershipRefusal struct {
	OK bool `json:"ok,omitempty"`
	refusal
}

type livenessAnswer struct {
	Status string `json:"status"`
	Engine string `json:"engine"`
}
