package produce

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// SetAside is a record of the spool that could not be pushed.
type SetAside struct {
	ID  string
	Raw []byte // as the spool has stored it

	// The rest is unset if the record is Damaged. The payload is decrypted if a key fits.
	Damaged          bool
	Tenant           queend.ID
	Queue, Partition string
	Message          segment.Message
}

// setAsideID returns the id of the record at an offset of the failed partition. Clients treat it as opaque.
func setAsideID(at queend.Offset) string { return fmt.Sprint("0-", int64(at)) }

func parseSetAsideID(text string) (queend.Offset, error) {
	at, err := strconv.ParseUint(strings.TrimPrefix(text, "0-"), 10, 62)
	if err != nil || setAsideID(queend.Offset(at)) != text {
		return 0, refuseSetAsideID(text)
	}
	return queend.Offset(at), nil
}

func refuseSetAsideID(text string) error {
	return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("%.64q is not the id of a record that was set aside", text))
}

// ListSetAside returns the records that follow the id after, or with "" the oldest. A page has at most
// limit of them, and ends early at drainBytes. It is empty only at the end.
func (svc *Service) ListSetAside(ctx context.Context, after string, limit int) (page []SetAside, err error) {
	last := queend.Offset(-1)
	if after != "" {
		if last, err = parseSetAsideID(after); err != nil {
			return nil, err
		}
	}
	if page, err = svc.readFailed(last+1, limit); err != nil {
		return nil, err
	}
	return page, svc.engine.AwaitAll(ctx)
}

func (svc *Service) readFailed(from queend.Offset, limit int) (page []SetAside, err error) {
	var view *store.View
	svc.engine.Locked(func() {
		if _, failed := svc.state.SpoolPartitions(); failed != nil {
			view = svc.store.View(failed, min(max(from, failed.Start), failed.End), int64(limit))
		}
	})
	if view == nil {
		return nil, nil
	}
	defer view.Release()
	messages, err := view.Read(drainBytes)
	for _, m := range messages {
		page = append(page, svc.decodeSetAside(m.Offset, m.Payload))
	}
	return page, err
}

func (svc *Service) decodeSetAside(at queend.Offset, raw []byte) SetAside {
	out := SetAside{ID: setAsideID(at), Raw: raw}
	rec, err := DecodeSpoolRecord(raw)
	if out.Damaged = err != nil; out.Damaged {
		return out
	}
	out.Tenant, out.Queue, out.Partition, out.Message = rec.Tenant, rec.Queue, rec.Partition, rec.Message
	if m := &out.Message; m.Encrypted {
		payload, decrypted := svc.engine.Keys.Decrypt(m.Payload)
		m.Payload, m.Encrypted = payload, !decrypted
	}
	return out
}

// ClearSetAside deletes the records up to and including the id through, and returns their number. It
// refuses an id that has never named a record.
func (svc *Service) ClearSetAside(ctx context.Context, through string) (deleted int64, err error) {
	last, err := parseSetAsideID(through)
	if err != nil {
		return 0, err
	}
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		if _, failed := svc.state.SpoolPartitions(); failed == nil || last >= failed.End {
			err = refuseSetAsideID(through)
		} else if last >= failed.Start {
			deleted = int64(last + 1 - failed.Start)
			rec.Add(&state.LogStart{Partition: failed.ID, Start: last + 1})
		}
		lsn = svc.engine.Commit(rec)
	})
	return deleted, cmp.Or(svc.engine.Await(ctx, lsn), err)
}
