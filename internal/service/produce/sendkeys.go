package produce

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
)

// The key of a sent message is an expiring row, which the record of the message writes. Its value is a JSON string
// with the message's id, offset and createdAt, separated by spaces. Queue numbers are never reused, so the rows of
// a deleted queue may be left to expire.

func keySpace(q *state.Queue) state.Key {
	return state.Key{Tenant: q.Tenant, Space: "\x00sent/" + strconv.FormatUint(uint64(q.ID), 10)}
}

func keyValue(res *PushResult, createdAt int64) string {
	text := res.ID.Append(append(make([]byte, 0, 80), '"'))
	text = strconv.AppendInt(append(text, ' '), int64(res.Offset), 10)
	return string(append(strconv.AppendInt(append(text, ' '), createdAt, 10), '"'))
}

func parseKeyValue(value string) (res PushResult, createdAt int64, err error) {
	var id string
	if _, err = fmt.Sscanf(value, `"%s %d %d"`, &id, &res.Offset, &createdAt); err == nil {
		res.ID, err = queend.ParseID(id)
	}
	res.Status = PushDuplicate
	return res, createdAt, err
}

// addKeyed plans the items whose keys are new, and returns the rows of those keys.
func (x *sending) addKeyed(p *PushPlan, q *state.Queue) (rows []state.RowSet, err error) {
	s, now, key := x.svc.State, p.rec.Timestamp, keySpace(q)
	x.createdAt, rows = make([]int64, len(x.Items)), make([]state.RowSet, 0, len(x.Items))
	size := s.Rows.Bytes
	for i := range x.Items {
		key.Name = x.Keys[i]
		row, found := s.Rows.Get(key)
		if at := slices.IndexFunc(rows, func(r state.RowSet) bool { return r.Name == key.Name }); at >= 0 {
			row, found = rows[at].Row, true
		}
		if found && row.Live(now) {
			if x.results[i], x.createdAt[i], err = parseKeyValue(row.Value); err != nil {
				return nil, fmt.Errorf("the row of the deduplication key %q: %w", key.Name, err)
			}
			continue
		}
		out, _ := p.Add(&x.Items[i])
		if x.results[i] = out.PushResult; out.failed() {
			return nil, engine.Refuse(engine.CodeBadRequest, out.Error) // later items must not overtake it
		}
		x.createdAt[i] = s.Clock.NextCreatedAt(p.last.live, now)
		row = state.Row{
			Key: key, Version: s.ReserveVersion(p.rec), Expires: now + x.KeySeconds*state.Second, Updated: now,
			Value: keyValue(&x.results[i], x.createdAt[i]),
		}
		rows, size = append(rows, state.RowSet{Row: row}), size+row.Size()
	}
	if limit := x.svc.Config.KVMaxBytes; len(rows) > 0 && size > limit {
		return nil, engine.Refuse(engine.CodeOverloaded,
			fmt.Sprintf("the key-value store, which holds the deduplication ids, is full: raise QUEEN_KV_MAX_MB above %d", limit>>20))
	}
	return rows, x.svc.RequireFormat(state.FormatKeyed)
}

// forgetKeysStep is how many keys ForgetKeys removes in one hold of the lock.
const forgetKeysStep = 512

// ForgetKeys removes the keys that sends to a queue have stored until now. After an error some may be left.
func (svc *Service) ForgetKeys(ctx context.Context, tenant queend.ID, queue string) error {
	var space state.Key
	var rows state.View[state.Row]
	svc.Locked(func() {
		if q := svc.State.Queue(tenant, queue); q != nil {
			space, rows = keySpace(q), svc.State.Rows.Frozen()
		}
	})
	if space.Space == "" {
		return engine.NoSuchQueue(queue)
	}
	var step []state.Row
	for row := range rows.WithPrefix(space, "") {
		if step = append(step, row); len(step) == forgetKeysStep {
			svc.removeUnchanged(step)
			step = step[:0]
		}
	}
	svc.removeUnchanged(step)
	return svc.AwaitAll(ctx)
}

func (svc *Service) removeUnchanged(rows []state.Row) {
	svc.Locked(func() {
		rec := svc.Begin()
		for i := range rows {
			if now, found := svc.State.Rows.Get(rows[i].Key); found && now.Version == rows[i].Version {
				rec.Add(&state.RowGone{Key: now.Key})
			}
		}
		svc.Commit(rec)
	})
}
