package api

import (
	"queend"
	"queend/api/internal/timers"
)

var timerOperations = map[string]operation{
	"POST /api/v1/timers":                    {id: "timers", body: timerBatch{}, ok: timerResults{}, failed: rejection{}},
	"DELETE /api/v1/timers/:queue/*timerKey": {id: "cancelTimer", query: "txn:string", ok: timerResult{}, failed: rejection{}},
	"GET /api/v1/timers/:queue/*timerKey":    {id: "peekTimer", query: "decrypt:boolean", ok: peekedTimer{}, failed: rejection{}},
	"GET /api/v1/timers/:queue":              {id: "listTimers", query: "after:string limit:integer mode:string prefix:string", ok: timerPage{}, failed: rejection{}},
	"GET /api/v1/resources/timers":           {id: "timerQueues", ok: timers.TimerQueues{}, failed: rejection{}},

	"GET /api/v1/resources/timers/:queue":         {id: "searchTimers", query: "prefix:string contains:string sort:string after:string limit:integer", ok: timerPage{}, failed: rejection{}},
	"POST /api/v1/resources/timers/:queue/cancel": {id: "cancelTimers", body: timerSelection{}, loose: true, ok: timers.TimersCancelled{}, failed: rejection{}},
	"POST /api/v1/resources/timers/:queue/fire":   {id: "fireTimer", body: timerToFire{}, ok: timers.TimerFired{}, failed: rejection{}},
}

type timerSelection struct {
	Prefix string     `json:"prefix,omitempty"`
	Before momentSent `json:"before,omitzero"`
	DryRun bool       `json:"dryRun,omitempty"`
}

type timerToFire struct {
	Key string `json:"timerKey"`
}

type timerBatch struct {
	Operations []timerOperation `json:"operations"`
}

// timerOperation is an operation in a batch or a transaction.
type timerOperation struct {
	Op        string      `json:"op" enum:"schedule reschedule cancel"`
	Queue     string      `json:"queue"`
	Key       string      `json:"timerKey"`
	Txn       *string     `json:"txn,omitempty"`
	DelayMS   *float64    `json:"delayMs,omitempty"`
	Instant   *momentSent `json:"dueInstant,omitempty"`
	Payload   *string     `json:"payload,omitempty"`
	Partition string      `json:"partition,omitempty"`
	Zstd      *bool       `json:"payloadZstd,omitempty"`
	Encrypted *bool       `json:"encrypted,omitempty"`
	Headers   *object     `json:"headers,omitempty"`
	Cron      *string     `json:"cron,omitempty"`
	TimeZone  *string     `json:"timeZone,omitempty"`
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
