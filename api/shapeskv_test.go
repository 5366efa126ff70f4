package api

import "queend/api/wire"

// rejection is an error of the key-value, lock and timer routes. Code is set only by refusals that any
// route may get.
type rejection struct {
	Error  string `json:"error"`
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
	Code   string `json:"code,omitempty"`
}

type kvCondition struct {
	Expect   int64 `json:"expect,omitempty"`
	Required *bool `json:"required,omitempty"`
}

type kvWrite struct {
	Value   anything `json:"value,omitempty"`
	TTL     int64    `json:"ttlSeconds,omitempty"`
	Forever *bool    `json:"forever,omitempty"`
	kvCondition
}

type kvOperation struct {
	Op        string   `json:"op" enum:"get getMany getPrefix put putIfAbsent delete incr check"`
	Namespace string   `json:"ns"`
	Key       string   `json:"key,omitempty"`
	Keys      []string `json:"keys,omitempty"`
	Delta     float64  `json:"delta,omitempty"`
	Min       *float64 `json:"min,omitempty"`
	Max       *float64 `json:"max,omitempty"`
	Prefix    *string  `json:"prefix,omitempty"`
	After     *string  `json:"after,omitempty"`
	Limit     *int64   `json:"limit,omitempty"`
	KeysOnly  *bool    `json:"keysOnly,omitempty"`
	kvWrite
}

type kvBatch struct {
	Operations []kvOperation `json:"operations"`
}

type kvRow struct {
	Key     string   `json:"key"`
	Value   anything `json:"value,omitempty"`
	Version int64    `json:"version"`
	Expires *moment  `json:"expiresAt"`
	Updated moment   `json:"updatedAt"`
	Expired bool     `json:"expired,omitempty"`
}

// kvFindings are the members of a result that depend on the kind of its operation.
type kvFindings struct {
	Op        string   `json:"op,omitempty"`
	Found     bool     `json:"found,omitempty"`
	Applied   bool     `json:"applied,omitempty"`
	Reason    string   `json:"reason,omitempty" enum:"exists absent version limit type kv_precondition"`
	Key       string   `json:"key,omitempty"`
	Value     anything `json:"value,omitempty"`
	Version   int64    `json:"version,omitempty"`
	Expires   *moment  `json:"expiresAt,omitempty"`
	Updated   moment   `json:"updatedAt,omitzero"`
	Rows      []kvRow  `json:"rows,omitempty"`
	Missing   []string `json:"missing,omitempty"`
	Truncated bool     `json:"truncated,omitempty"`
	NextAfter *string  `json:"nextAfter,omitempty"`
}

type kvResult struct {
	Index int `json:"index"`
	kvFindings
}

// kvLost has the members that follow a failed required precondition, besides version and value.
type kvLost struct {
	OK          bool   `json:"ok,omitempty"`
	FailedIndex int    `json:"failedIndex,omitempty"`
	KVReason    string `json:"kvReason,omitempty" enum:"exists absent version limit type"`
}

type kvSingleAnswer struct {
	Index int `json:"index,omitempty"`
	kvFindings
	kvLost
}

type kvAnswer struct {
	Results []kvResult `json:"results,omitempty"`
	Reason  string     `json:"reason,omitempty" enum:"kv_precondition"`
	Version int64      `json:"version,omitempty"`
	Value   anything   `json:"value,omitempty"`
	kvLost
}

type kvPage struct {
	Rows      []kvRow `json:"rows"`
	Truncated bool    `json:"truncated"`
	NextAfter *string `json:"nextAfter"`
	Bytes     int64   `json:"bytes"`
}

type lockBatch struct {
	Operations []wire.LockOperation `json:"operations"`
}

type lockHolder struct {
	Slot    int64   `json:"slot"`
	Owner   *string `json:"owner"`
	Token   int64   `json:"token,omitempty"`
	Since   moment  `json:"since,omitzero"`
	Expires *moment `json:"expiresAt,omitempty"`
	Renewed moment  `json:"renewedAt,omitzero"`
}

type lockResult struct {
	Index    int          `json:"index"`
	Op       string       `json:"op"`
	Name     string       `json:"name"`
	Acquired bool         `json:"acquired,omitempty"`
	Renewed  bool         `json:"renewed,omitempty"`
	Released bool         `json:"released,omitempty"`
	Held     bool         `json:"held,omitempty"`
	Already  bool         `json:"already,omitempty"`
	Reason   string       `json:"reason,omitempty" enum:"held lost"`
	Slot     int64        `json:"slot,omitempty"`
	Token    int64        `json:"token,omitempty"`
	Owner    *string      `json:"owner,omitempty"`
	Guard    kvOperation  `json:"guard,omitzero"`
	Holders  []lockHolder `json:"holders,omitempty"`
}

type lockAnswer struct {
	Results []lockResult `json:"results"`
}

// riderFindings are the members that the result of a rider may have in a transaction.
type riderFindings struct {
	OpIndex int `json:"opIndex,omitempty"`
	kvFindings
	OK        bool    `json:"ok,omitempty"`
	Status    string  `json:"status,omitempty" enum:"scheduled rescheduled cancelled absent"`
	RiderOf   string  `json:"queue,omitempty"`
	TimerKey  string  `json:"timerKey,omitempty"`
	Txn       *string `json:"txn,omitempty"`
	DeliverAt moment  `json:"deliverAt,omitzero"`
}
