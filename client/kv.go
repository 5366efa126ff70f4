package client

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"queend/api/wire"
)

// KVKind is what a [KVOp] does.
type KVKind string

// The operations of the key-value store.
const (
	KVGet         KVKind = "get"
	KVGetMany     KVKind = "getMany"
	KVGetPrefix   KVKind = "getPrefix" // not allowed in a transaction
	KVCheck       KVKind = "check"     // tests Expect and changes nothing
	KVPut         KVKind = "put"
	KVPutIfAbsent KVKind = "putIfAbsent"
	KVDelete      KVKind = "delete"
	KVIncr        KVKind = "incr"
)

// KVOp is one operation of the key-value store. A put or an incr needs either TTLSeconds or
// Forever.
type KVOp struct {
	Op         KVKind          `json:"op"`
	Namespace  string          `json:"ns"`
	Key        string          `json:"key,omitempty"`
	Value      json.RawMessage `json:"value,omitempty"`
	TTLSeconds int64           `json:"ttlSeconds,omitempty"`
	Forever    bool            `json:"forever,omitempty"`
	Expect     *int64          `json:"expect,omitempty"`   // the version that the row must have; 0 means no row
	Required   bool            `json:"required,omitempty"` // undo the whole call unless this is applied

	// Fields of KVIncr. The bounds are optional.
	Delta json.Number `json:"delta,omitempty"`
	Min   json.Number `json:"min,omitempty"`
	Max   json.Number `json:"max,omitempty"`

	Keys []string `json:"keys,omitzero"` // of KVGetMany

	// Fields of KVGetPrefix.
	Prefix   string `json:"prefix,omitempty"`
	After    string `json:"after,omitempty"`
	Limit    int    `json:"limit,omitempty"`
	KeysOnly bool   `json:"keysOnly,omitempty"`

	guards *keptPermit // set in the guard of a permit that WithLock renews
}

// KVRow is a key with its value.
type KVRow struct {
	Key       string          `json:"key"`
	Value     json.RawMessage `json:"value,omitempty"`
	Version   int64           `json:"version"`             // 0 if there is no row
	ExpiresAt string          `json:"expiresAt,omitempty"` // of a row that was read; empty if it never expires
	UpdatedAt string          `json:"updatedAt,omitempty"` // of a row that was read
}

// KVPage holds rows in the order of their keys.
type KVPage struct {
	Rows      []KVRow
	Truncated bool   // more rows match
	NextAfter string // the After of the next page; empty on the last one
}

// KVResult is the result of one [KVOp]. A write that is not applied has the current row.
type KVResult struct {
	Found   bool   // of KVGet
	Applied bool   // of a write or KVCheck
	Reason  string // why it was not applied: "exists", "absent", "version", "limit" or "type"
	KVRow
	KVPage           // of KVGetMany and KVGetPrefix
	Missing []string // of KVGetMany
}

// KV carries out operations atomically and returns one result for each. A missing key or a
// lost race is a result, so check Found and Applied. If a Required operation is not applied,
// nothing changes and the error is a [PreconditionError].
//
// A call that writes is not repeated after an unknown outcome: an incr would count twice, and
// a put could undo a later write or report a conflict with itself.
func (c *Client) KV(ctx context.Context, ops ...KVOp) ([]KVResult, error) {
	if err := checkKV(ops); err != nil {
		return nil, err
	}
	writes := slices.ContainsFunc(ops, func(op KVOp) bool {
		return op.Op != KVGet && op.Op != KVGetMany && op.Op != KVGetPrefix && op.Op != KVCheck
	})
	ops, sent := pinGuards(ops)
	defer sent()
	return operate[KVResult](ctx, c, !writes, "kv", ops)
}

// KVGet reads one key. Unlike the operation of that name in [Client.KV], it needs only the role
// read-only. A missing key is a result, so check Found.
func (c *Client) KVGet(ctx context.Context, namespace, key string) (KVResult, error) {
	if namespace == "" || key == "" { // the path would select no route
		return KVResult{}, fmt.Errorf("%w: the namespace or the key is empty", ErrBadRequest)
	}
	return get[KVResult](ctx, c, api("kv", namespace, key), nil)
}

func checkKV(ops []KVOp) error {
	for i := range ops {
		op := &ops[i]
		if err := checkUTF8(append([]string{op.Key, op.Prefix, op.After}, op.Keys...)...); err != nil {
			return err
		}
	}
	return nil
}

// KVNamespaces lists the namespaces that have rows.
func (c *Client) KVNamespaces(ctx context.Context) ([]KVNamespace, error) {
	out, err := get[wire.KVNamespaces](ctx, c, api("resources", "kv", "namespaces"), nil)
	return out.Namespaces, err
}

// KVList lists rows. Unlike KVGetPrefix it needs no prefix and only the role read-only, and it
// works while the store is switched off.
func (c *Client) KVList(ctx context.Context, q KVQuery) (KVPage, error) {
	if err := checkUTF8(q.Prefix, q.After); err != nil {
		return KVPage{}, err
	}
	return post[KVPage](ctx, c, true, api("resources", "kv", "list"), q)
}
