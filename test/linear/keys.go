package linear

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// keyCount is how many keys the clients of Keys compete for.
const keyCount = 2

// Keys records concurrent calls on a few keys of the key-value store.
type Keys struct {
	namespace string
	pause     time.Duration // the longest between two calls of a client
	began     time.Time
	values    atomic.Int64 // each write has a value of its own

	mu    sync.Mutex
	calls [keyCount][]keyCall
}

// NewKeys returns an empty history for a namespace that was not used before.
func NewKeys(namespace string, pause time.Duration) *Keys {
	return &Keys{namespace: namespace, pause: pause, began: time.Now()}
}

// Work is one client. It sends calls to a target until stop is set.
func (k *Keys) Work(target *Target, rng *rand.Rand, stop *atomic.Bool) error {
	h := &httpClient{target: target}
	defer h.close()
	var seen [keyCount]int64 // the versions that this client expects
	for ; !stop.Load(); time.Sleep(time.Duration(rng.Int64N(int64(k.pause)))) {
		key := rng.IntN(keyCount)
		c := keyCall{op: "put", value: k.values.Add(1), expect: seen[key]}
		switch rng.IntN(8) {
		case 0, 1, 2:
			c = keyCall{op: "get", expect: anyVersion}
		case 3:
			c.expect = anyVersion
		case 4:
			if c.expect != 0 {
				c.op, c.value = "delete", 0
			}
		}
		if err := k.do(h, key, &c); err != nil && !Unavailable(err) {
			return err
		}
		seen[key] = c.row.Version
	}
	return nil
}

// do sends a call and records it, unless it certainly had no effect.
func (k *Keys) do(h *httpClient, key int, c *keyCall) error {
	if err := h.connect(); err != nil {
		return err
	}
	op := map[string]any{"op": c.op, "ns": k.namespace, "key": fmt.Sprint(key)}
	if c.op == "put" {
		op["value"], op["forever"] = c.value, true
	}
	if c.expect != anyVersion {
		op["expect"] = c.expect
	}
	var answer struct {
		Results [1]struct {
			Applied bool
			keyRow
		}
	}
	c.call = time.Since(k.began).Microseconds()
	_, err := h.call("POST", "/api/v1/kv", map[string]any{"operations": []any{op}}, 0, &answer)
	c.ret = time.Since(k.began).Microseconds()
	if c.lost = errors.Is(err, errLost); err != nil && !c.lost {
		return err
	}
	c.applied, c.row = answer.Results[0].Applied, answer.Results[0].keyRow
	k.mu.Lock()
	defer k.mu.Unlock()
	k.calls[key] = append(k.calls[key], *c)
	return nil
}

// Check checks that the history of each key is linearizable, when the clients have ended. It returns
// how many calls have got a response. The error may be ErrUndecided.
func (k *Keys) Check() (answered int, err error) {
	for key, calls := range k.calls {
		if err := checkKey(calls); err != nil {
			return 0, fmt.Errorf("key %d of %s: %w", key, k.namespace, err)
		}
		for _, c := range calls {
			if !c.lost {
				answered++
			}
		}
	}
	return answered, nil
}
