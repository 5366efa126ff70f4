package produce

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// The new keys of a send are one expiring row, which the record of its messages writes. The name of the row is its
// version, so it joins the tree of rows at the end of its space. A row for each key would cost several cache misses
// for each message, which is a third of a whole send. A keyIndex finds the row of a key. The value has a line
// for each message:
//
//	key, tab, message id, space, offset, space, createdAt, line feed
//
// Queue numbers are never reused, so the rows of a deleted queue may be left to expire.

func keySpace(q *state.Queue) state.Key {
	return state.Key{Tenant: q.Tenant, Space: "\x00sent/" + strconv.FormatUint(uint64(q.ID), 10)}
}

// keyRowName sorts as the versions do.
func keyRowName(version int64) string { return fmt.Sprintf("%016x", version) }

func appendKeyLine(dst []byte, key string, sent *Sent) []byte {
	dst = sent.ID.Append(append(append(dst, key...), '\t'))
	dst = strconv.AppendInt(append(dst, ' '), int64(sent.Offset), 10)
	return append(strconv.AppendInt(append(dst, ' '), sent.CreatedAt, 10), '\n')
}

// findKeyLine returns the message of a key in the value of a row.
func findKeyLine(value, key string) (sent Sent, found bool, err error) {
	for line := range strings.Lines(value) {
		if name, rest, _ := strings.Cut(line, "\t"); name == key {
			var id string
			if _, err = fmt.Sscan(rest, &id, &sent.Offset, &sent.CreatedAt); err == nil {
				sent.ID, err = queend.ParseID(id)
			}
			return sent, true, err
		}
	}
	return sent, false, nil
}

// addKeyed plans the items whose keys are new, and returns the row of those keys, or nil if there is none.
func (x *sending) addKeyed(p *PushPlan, index *keyIndex) (*state.RowSet, error) {
	s, now := x.svc.state, p.rec.Timestamp
	value := make([]byte, 0, len(x.Keys)*(len(x.Keys[0])+80))
	for i, key := range x.Keys {
		var found bool
		var err error
		if first := slices.Index(x.Keys, key); first < i {
			x.sent[i], found = x.sent[first], true
		} else if x.sent[i], found, err = index.find(s, key, now); err != nil {
			return nil, fmt.Errorf("the row of the deduplication key %q: %w", key, err)
		}
		if found {
			continue
		}
		out, _ := p.Add(&x.Items[i])
		if out.failed() {
			return nil, engine.Refuse(engine.CodeBadRequest, out.Error) // later items must not overtake it
		}
		x.sent[i] = Sent{ID: out.ID, Offset: out.Offset, CreatedAt: s.Clock.NextCreatedAt(p.last.live, now)}
		value = appendKeyLine(value, key, &x.sent[i])
		if out.Status == PushQueued {
			x.queued++
		}
	}
	if len(value) == 0 {
		return nil, nil
	}
	row := state.Row{Key: index.space, Version: s.ReserveVersion(p.rec), Expires: now + x.KeySeconds*state.Second, Updated: now, Value: string(value)}
	row.Name = keyRowName(row.Version)
	if limit := x.svc.engine.Config.KVMaxBytes; s.Rows.Bytes+row.Size() > limit {
		return nil, engine.Refuse(engine.CodeOverloaded,
			fmt.Sprintf("the key-value store, which holds the deduplication ids, is full: raise QUEEN_KV_MAX_MB above %d", limit>>20))
	}
	return &state.RowSet{Row: row}, nil
}

// forgetKeysStep is how many rows ForgetKeys removes in one hold of the lock.
const forgetKeysStep = 512

// ForgetKeys removes the keys that sends to a queue have stored until now. After an error some may be left.
func (svc *Service) ForgetKeys(ctx context.Context, tenant queend.ID, queue string) error {
	var space state.Key
	var rows state.View[state.Row]
	svc.engine.Locked(func() {
		if q := svc.state.Queue(tenant, queue); q != nil {
			space, rows = keySpace(q), svc.state.Rows.Frozen()
			delete(svc.keyIndexes, q.ID)
		}
	})
	if space.Space == "" {
		return engine.NoSuchQueue(queue)
	}
	var step []state.Key
	remove := func() {
		rec := svc.engine.Begin()
		for _, key := range step {
			rec.Add(&state.RowGone{Key: key})
		}
		svc.engine.Commit(rec)
		step = step[:0]
	}
	for row := range rows.WithPrefix(space, "") {
		if step = append(step, row.Key); len(step) == forgetKeysStep {
			svc.engine.Locked(remove)
		}
	}
	svc.engine.Locked(remove)
	return svc.engine.AwaitAll(ctx)
}
