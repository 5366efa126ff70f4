package kv

import (
	"encoding/json"
	"strings"
	"time"

	"queend"
	"queend/internal/state"
)

// plan decides the operations of one call under the state lock.
type plan struct {
	*Writer
	rows   *Service
	tenant queend.ID
}

// permit is a live row of a lock.
type permit struct {
	LockHolder
	row    state.Row
	object string // the row's value; "" if that is not a JSON object, is too large or cannot be decrypted
}

// maxPermitBytes bounds the stored values that are decoded, because that happens under the lock. Only
// the key-value routes can write a larger one, and it then has no owner (L12).
const maxPermitBytes = 4 << 10

func (p *plan) key(op *LockOp, slot int64) state.Key {
	return state.Key{Tenant: p.tenant, Space: LockNamespace, Name: LockKey(op.Name, slot)}
}

// permit returns what holds a slot, or nil.
func (p *plan) permit(op *LockOp, slot int64) *permit {
	row, live := p.Live(p.key(op, slot))
	if !live {
		return nil
	}
	held := &permit{row: row, LockHolder: LockHolder{Slot: slot, Token: row.Version, Since: p.rows.state.Clock.Wall(row.Updated), Renewed: row.Updated, Expires: row.Expires}}
	if len(row.Value) > maxPermitBytes {
		return held
	}
	var members struct{ Owner, Since json.RawMessage }
	value, readable := p.rows.Plain(&row)
	if !readable || !strings.HasPrefix(value, "{") || json.Unmarshal([]byte(value), &members) != nil {
		return held
	}
	held.object = value
	if json.Unmarshal(members.Owner, &held.Owner) != nil {
		held.Owner = nil
	}
	if since := (time.Time{}); json.Unmarshal(members.Since, &since) == nil && !since.IsZero() {
		held.Since = since.UnixMicro()
	}
	return held
}

func (held *permit) belongsTo(owner *string) bool {
	return owner != nil && held.Owner != nil && *owner == *held.Owner
}

func (p *plan) decide(op *LockOp) (LockResult, error) {
	switch op.Kind {
	case LockAcquire:
		return p.acquire(op)
	case LockGet:
		return p.get(op), nil
	}
	held := p.permit(op, op.Slot)
	switch {
	case held == nil:
		return LockResult{Slot: op.Slot}, nil
	case op.Kind == LockRenew && (held.Token == op.Token || held.belongsTo(op.Owner)):
		return p.renew(op, held)
	case op.Kind == LockRelease && held.Token == op.Token:
		p.Delete(held.row.Key)
		return LockResult{OK: true, Slot: op.Slot}, nil
	}
	return LockResult{Slot: op.Slot, Holders: []LockHolder{held.LockHolder}}, nil
}

// acquire takes the lowest free slot, unless the owner has one already (L1 to L3).
func (p *plan) acquire(op *LockOp) (res LockResult, err error) {
	free := op.Limit
	for slot := int64(0); slot < op.Limit && (op.Owner != nil || free == op.Limit); slot++ {
		switch held := p.permit(op, slot); {
		case held == nil:
			free = min(free, slot)
		case held.belongsTo(op.Owner):
			return LockResult{OK: true, Already: true, Slot: slot, Token: held.Token, expires: held.Expires}, nil
		default:
			res.Holders = append(res.Holders, held.LockHolder)
		}
	}
	if free == op.Limit {
		return res, nil
	}
	value, err := p.seal(map[string]any{"owner": op.Owner})
	if err != nil {
		return LockResult{}, err
	}
	row := p.Set(p.key(op, free), value, p.ExpiryAfter(op.TTLSeconds))
	return LockResult{OK: true, Slot: free, Token: row.Version, expires: row.Expires}, nil
}

// renew keeps the value of a permit, and adds the time of the acquire to it (L6). It succeeds even
// if the store is full.
func (p *plan) renew(op *LockOp, held *permit) (res LockResult, err error) {
	value := Sealed{Value: held.row.Value, Encrypted: held.row.Encrypted}
	if members := map[string]json.RawMessage{}; json.Unmarshal([]byte(held.object), &members) == nil {
		members["since"] = json.RawMessage(time.UnixMicro(held.Since).UTC().Format(`"` + TimeLayout + `"`))
		if value, err = p.seal(members); err != nil {
			return res, err
		}
	}
	row := p.Extend(held.row.Key, value, p.ExpiryAfter(op.TTLSeconds))
	return LockResult{OK: true, Slot: op.Slot, Token: row.Version, expires: row.Expires}, nil
}

func (p *plan) seal(value any) (Sealed, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return Sealed{}, err
	}
	return p.rows.Seal(string(text))
}

func (p *plan) get(op *LockOp) (res LockResult) {
	for slot := range int64(maxSlots) {
		if held := p.permit(op, slot); held != nil {
			res.OK, res.Holders = true, append(res.Holders, held.LockHolder)
		}
	}
	return res
}
