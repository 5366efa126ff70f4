package erase

import (
	"fmt"
	"strconv"
	"strings"

	"queend/internal/disk/codec"
	"queend/internal/engine"
	"queend/internal/state"
)

// erasureSpace has a row for each erasure.
const erasureSpace = "\x00erasure"

// erasure is a row of erasureSpace. Its name is the id with 20 digits, and its value is:
//
//	| version u8 = 1 | tenant | queue: length, bytes | kind u8 | text: length, bytes | removedAt |
type erasure struct {
	id int64 // the timestamp of its first record
	state.QueueKey
	kind      matchKind
	text      string
	removedAt int64 // when its removal ended, or 0. It concerns no later result or trace.
}

// matchKind says what the text of an erasure is. Its values are on disk.
type matchKind byte

const (
	byPrefix matchKind = iota + 1
	byName
	byPool
)

const erasureVersion = 1

func (x *erasure) matches(partition string) bool {
	switch x.kind {
	case byPrefix:
		return strings.HasPrefix(partition, x.text)
	case byPool:
		return state.InPoolNamed(partition, x.text)
	}
	return partition == x.text
}

func (x *erasure) encode() string {
	var e codec.Encoder
	e.Byte(erasureVersion)
	e.ID(x.Tenant)
	e.Text(x.Name)
	e.Byte(byte(x.kind))
	e.Text(x.text)
	e.Int(x.removedAt)
	return string(e.Buf)
}

func decodeErasure(row state.Row) (x erasure, err error) {
	d := codec.Decoder{Buf: []byte(row.Value)}
	version := d.Byte()
	x.Tenant, x.Name, x.kind, x.text, x.removedAt = d.ID(), d.Text(), matchKind(d.Byte()), d.Text(), d.Int()
	x.id, err = strconv.ParseInt(row.Name, 10, 64)
	if err != nil || d.Err != nil || version != erasureVersion || x.kind < byPrefix || x.kind > byPool {
		return erasure{}, fmt.Errorf("the row of erasure %.40q is invalid, or of a later version", row.Name)
	}
	return x, nil
}

func rowOf(id int64) state.Key {
	return state.Key{Tenant: state.DefaultTenant, Space: erasureSpace, Name: fmt.Sprintf("%020d", id)}
}

// releasedRow has the id of the last erasure that the members may scrub, as have all before it.
var releasedRow = state.Key{Tenant: state.DefaultTenant, Space: erasureSpace + "s", Name: "released"}

// released reads that row. The caller holds the lock.
func (svc *Service) released() int64 {
	row, _ := svc.state.Rows.Get(releasedRow)
	id, _ := strconv.ParseInt(row.Value, 10, 64) //nolint:errcheck // without the row, none has been released
	return id
}

// release raises it to an id, and waits until that is durable. It writes a record even if nothing changes.
func (svc *Service) release(id int64) error {
	svc.engine.LockedFor(engine.TaskErase, func() {
		rec := svc.engine.Begin()
		svc.state.SetHiddenRow(rec, releasedRow, strconv.FormatInt(max(id, svc.released()), 10))
		svc.engine.Commit(rec)
	})
	defer engine.Notify(svc.ScrubSignal)
	return svc.engine.Log.Wait(svc.engine.Tasks.Context, svc.engine.Log.Last())
}

// erasures returns those with an id in (after, through], in order.
func (svc *Service) erasures(job engine.TaskKind, after, through int64) (all []erasure, err error) {
	var rows state.View[state.Row]
	space, last := rowOf(0), rowOf(after).Name
	space.Name = ""
	found := false
	svc.engine.LockedFor(job, func() {
		for range svc.state.Rows.WithPrefix(space, last) {
			found = true
			break
		}
		if found { // a frozen copy makes the next changes of rows cost more
			rows = svc.state.Rows.Frozen()
		}
	})
	if !found {
		return nil, nil
	}
	for row := range rows.WithPrefix(space, last) {
		x, err := decodeErasure(row)
		if err != nil || x.id > through {
			return all, err
		}
		all = append(all, x)
	}
	return all, nil
}
