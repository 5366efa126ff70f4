package api

import (
	"queend"
	"queend/api/wire"
)

type timerBatch struct {
	Operations []wire.TimerOperation `json:"operations"`
}

type timerResults struct {
	Results []timerResult `json:"results"`
}

type timerResult struct {
	OK        bool      `json:"ok"`
	Status    string    `json:"status" enum:"scheduled rescheduled cancelled absent"`
	Queue     string    `json:"queue"`
	Key       string    `json:"timerKey"`
	Txn       *string   `json:"txn"`
	MessageID queend.ID `json:"messageId,omitzero"`
	DeliverAt moment    `json:"deliverAt,omitzero"`
}

// pendingTimer has only the queue and the key if a timer is not found.
type pendingTimer struct {
	Queue     string    `json:"queue"`
	Key       string    `json:"timerKey"`
	Partition string    `json:"partition,omitempty"`
	DeliverAt moment    `json:"deliverAt,omitzero"`
	Txn       string    `json:"txn,omitempty"`
	MessageID queend.ID `json:"messageId,omitzero"`
	Zstd      bool      `json:"payloadZstd,omitempty"`
	Encrypted bool      `json:"encrypted,omitempty"`
	Producer  *string   `json:"producerSub,omitempty"`
	Attempts  int64     `json:"attempts,omitempty"`
	LastError *string   `json:"lastError,omitempty"`
	Claimed   bool      `json:"claimed,omitempty"`
	CreatedAt moment    `json:"createdAt,omitzero"`
	UpdatedAt moment    `json:"updatedAt,omitzero"`
	Headers   object    `json:"headers,omitempty"`
	Priority  int64     `json:"priority,omitempty"`
	TTL       int64     `json:"ttlSeconds,omitempty"`
	Follow    bool      `json:"follow,omitempty"`
	Wakes     bool      `json:"wakes,omitempty"`
	Cron      string    `json:"cron,omitempty"`
	TimeZone  string    `json:"timeZone,omitempty"`
}

type peekedTimer struct {
	Found bool `json:"found"`
	pendingTimer
	Payload string `json:"payload,omitempty"`
}

// timerPage has only count with mode=count, and otherwise the rest.
type timerPage struct {
	Rows      []pendingTimer `json:"rows,omitempty"`
	Truncated bool           `json:"truncated,omitempty"`
	NextAfter *string        `json:"nextAfter,omitempty"`
	Count     int            `json:"count,omitempty"`
}
