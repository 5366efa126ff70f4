package api

import (
	"queend"
	"queend/api/internal/adminapi"
)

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
	Traces []namedTraceRow     `json:"traces"`
	Total  int                 `json:"total"`
	Page   adminapi.Pagination `json:"pagination"`
}

type traceNameRow struct {
	Name     string `json:"trace_name"`
	Traces   int    `json:"trace_count"`
	Messages int    `json:"message_count"`
	LastSeen moment `json:"last_seen"`
}

type traceNamesAnswer struct {
	Names []traceNameRow      `json:"trace_names"`
	Total int                 `json:"total"`
	Page  adminapi.Pagination `json:"pagination"`
}
