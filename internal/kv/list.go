package kv

import (
	"context"
	"iter"

	"queend"
	"queend/internal/state"
)

// Listing asks for a page of the rows of a namespace.
type Listing struct {
	Namespace      string
	Prefix, After  string
	Limit          int64 // brought into the range from 1 to MaxPage
	KeysOnly       bool
	IncludeExpired bool                  // also rows that have expired, but are not removed yet
	Keep           func(key string) bool // if set, only the keys that it accepts
}

// Page is a part of the rows that match, in the order of their keys.
type Page struct {
	Rows      []state.Row
	Truncated bool // more rows match
	after     string
}

// NextAfter returns the key after which the next page begins.
func (p *Page) NextAfter() string {
	if len(p.Rows) == 0 {
		return p.after
	}
	return p.Rows[len(p.Rows)-1].Name
}

// snapshot is the store at one moment. A page is read from it without the lock, because it may have
// to pass over any number of expired rows.
type snapshot struct {
	svc        *Service
	rows       state.View[state.Row]
	now        int64
	lsn        queend.LSN
	sawExpired bool
}

// snapshot is called under the lock.
func (svc *Service) snapshot(now int64) snapshot {
	return snapshot{svc: svc, rows: svc.state.Rows.Frozen(), now: now, lsn: svc.engine.Log.Last()}
}

// page subtracts the bytes of its values from budget. It takes one row even without a budget, because a
// client could not continue after an empty page (K20 to K22).
func (s *snapshot) page(tenant queend.ID, q Listing, budget *int) (p Page) {
	p.after = q.After
	for row := range s.rows.WithPrefix(state.Key{Tenant: tenant, Space: q.Namespace, Name: q.Prefix}, q.After) {
		if q.Keep != nil && !q.Keep(row.Name) {
			continue
		}
		if !row.Live(s.now) {
			s.sawExpired = true
			if !q.IncludeExpired {
				continue
			}
		}
		if p.Truncated = len(p.Rows) == pageSize(q.Limit) || *budget <= 0 && !q.KeysOnly && len(p.Rows) > 0; p.Truncated {
			break
		}
		if q.KeysOnly {
			row.Value, row.Encrypted = "", false
		}
		*budget -= len(row.Value)
		p.Rows = append(p.Rows, row)
	}
	return p
}

// lsnOfAnswer returns the LSN that must be durable before the pages are sent.
func (s *snapshot) lsnOfAnswer() queend.LSN {
	if s.sawExpired && s.svc.engine.Replica != nil {
		s.svc.engine.Locked(func() { s.lsn = s.svc.engine.CommitWithTime(s.svc.engine.Begin()) })
	}
	return s.lsn
}

// List returns a page of rows, and the time at which it was read.
func (svc *Service) List(ctx context.Context, tenant queend.ID, q Listing) (p Page, now int64, err error) {
	if err = checkNamespace(q.Namespace); err == nil && q.Prefix != "" {
		err = checkKey(q.Prefix)
	}
	if err != nil {
		return p, 0, err
	}
	var s snapshot
	svc.engine.Locked(func() { s = svc.snapshot(svc.engine.Now()) })
	budget := readBudget
	p = s.page(tenant, q, &budget)
	if err := svc.checkKeys(p.Rows...); err != nil {
		return Page{}, 0, err
	}
	for i := range p.Rows {
		svc.unseal(&p.Rows[i])
	}
	return p, s.now, svc.engine.Await(ctx, s.lsnOfAnswer())
}

// Namespace is the name of a namespace and the number of its rows, with expired ones that are not
// removed yet.
type Namespace struct {
	Name string
	Keys int
}

// Namespaces returns the namespaces of a tenant in byte order. The sequence reads a snapshot, so it
// takes no memory however long it is.
func (svc *Service) Namespaces(ctx context.Context, tenant queend.ID) (iter.Seq[Namespace], error) {
	var s snapshot
	svc.engine.Locked(func() { s = svc.snapshot(svc.engine.Now()) })
	return func(yield func(Namespace) bool) {
		for name := range s.rows.Spaces(tenant) {
			if !yield(Namespace{name, s.rows.Count(state.Key{Tenant: tenant, Space: name})}) {
				return
			}
		}
	}, svc.engine.Await(ctx, s.lsn)
}
