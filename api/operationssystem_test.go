package api

import (
	"queend"
	"queend/api/internal/httpx"
	"queend/api/internal/reports"
)

type traceBody struct {
	Transaction string   `json:"transactionId"`
	PartitionID string   `json:"partitionId"`
	Data        anything `json:"data"`
	Group       *string  `json:"consumerGroup,omitempty"`
	Event       *string  `json:"eventType,omitempty"`
	Names       anything `json:"traceNames,omitempty"`
}

type traceRecorded struct {
	Success bool      `json:"success"`
	ID      queend.ID `json:"traceId"`
}

type traceRow struct {
	ID      queend.ID `json:"id"`
	Event   string    `json:"event_type"`
	Data    anything  `json:"data"`
	Group   string    `json:"consumer_group"`
	Worker  string    `json:"worker_id"`
	Created moment    `json:"created_at"`
	Names   []string  `json:"trace_names"`
}

type tracesAnswer struct {
	Traces []traceRow `json:"traces"`
}

type namedTraceRow struct {
	traceRow
	Transaction string  `json:"transaction_id"`
	PartitionID string  `json:"partition_id"`
	Queue       string  `json:"queue_name"`
	Partition   string  `json:"partition_name"`
	Payload     *string `json:"message_payload"`
}

type namedTracesAnswer struct {
	Traces []namedTraceRow    `json:"traces"`
	Total  int                `json:"total"`
	Page   reports.Pagination `json:"pagination"`
}

type traceNameRow struct {
	Name     string `json:"trace_name"`
	Traces   int    `json:"trace_count"`
	Messages int    `json:"message_count"`
	LastSeen moment `json:"last_seen"`
}

type traceNamesAnswer struct {
	Names []traceNameRow     `json:"trace_names"`
	Total int                `json:"total"`
	Page  reports.Pagination `json:"pagination"`
}

type healthAnswer struct {
	Status     string `json:"status" enum:"healthy degraded unhealthy settling"`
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
	Damaged []string `json:"damaged,omitempty"`
	Failing []struct {
		Operation string `json:"operation"`
		Error     string `json:"error"`
	} `json:"failing,omitempty"`
	Clock struct {
		Offset     float64       `json:"offsetSeconds"`
		LastStep   float64       `json:"lastStepSeconds,omitempty"`
		LastStepAt httpx.Instant `json:"lastStepAt,omitempty"`
		Unfollowed float64       `json:"unfollowedSeconds,omitempty"`
	} `json:"clock,omitzero"`
	Reason string             `json:"reason,omitempty"`
	Raft   reports.RaftHealth `json:"raft,omitzero"`
}

type learnerBody struct {
	ID      uint64  `json:"id"`
	Address string  `json:"raft"`
	HTTP    *string `json:"http,omitempty"`
}

type promoteBody struct {
	IDs   []uint64 `json:"ids"`
	Force *bool    `json:"force,omitempty"`
}

type votersBody struct {
	Voters []uint64 `json:"voters"`
}

type transferBody struct {
	ID *uint64 `json:"id,omitempty"`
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

type switchBody struct {
	Enabled bool `json:"enabled"`
}
