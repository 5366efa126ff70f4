package inspect

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// traceNames indexes traces by name. It is derived data: the first query after startup builds it
// from the stored traces, and later queries read only the new ones.
type traceNames struct {
	mu       sync.Mutex // held during reads; never taken under the state lock
	catalogs map[queend.ID]*traceCatalog
	bytes    atomic.Int64 // of all catalogs
}

// A catalog counts against the memory limit. Beyond smallIndexBytes, a full memory drops it and refuses its queries.
const (
	traceRefBytes   = 160 // with its share of the names
	smallIndexBytes = 4 << 20
)

// recount updates bytes. The caller holds mu.
func (n *traceNames) recount() {
	var refs int64
	for _, c := range n.catalogs {
		refs += c.refs
	}
	n.bytes.Store(refs * traceRefBytes)
}

// TraceIndexBytes returns the memory of the index of trace names.
func (svc *Telemetry) TraceIndexBytes() int64 { return svc.traceNames.bytes.Load() }

func (svc *Telemetry) traceIndexTooLarge() bool {
	return svc.TraceIndexBytes() > smallIndexBytes && svc.engine.Memory.Level() >= engine.MemoryFull
}

// ShedTraceIndex drops the index if the memory is full. A query that is building it gives up by itself.
func (svc *Telemetry) ShedTraceIndex() {
	if n := &svc.traceNames; svc.traceIndexTooLarge() && n.mu.TryLock() {
		defer n.mu.Unlock()
		n.catalogs = nil
		n.recount()
	}
}

var errTraceIndex = engine.Refuse(engine.CodeMemoryFull, "the broker's memory has no room for the index of trace "+
	"names; keep fewer traces with QUEEN_TRACE_RETENTION_S, or give the broker more memory")

// traceCatalog is the index of one tenant.
type traceCatalog struct {
	partition *state.Partition
	scrubbed  int64         // Store.ScrubbedAt when it was begun
	start     queend.Offset // the index covers [start, next)
	next      queend.Offset
	names     map[string][]traceRef
	refs      int64 // in names
}

type traceRef struct {
	off     queend.Offset
	address uint64 // hash of its traceAddress
	at      int64
	owner   traceOwner
}

// refsWithin returns the traces in a scope. It does not change refs.
func refsWithin(scope queend.Scope, refs []traceRef) []traceRef {
	if !scope.Limited() {
		return refs
	}
	return slices.DeleteFunc(slices.Clone(refs), func(r traceRef) bool { return !r.owner.within(scope) })
}

// Bounds of one read, in traces and bytes.
const (
	catalogStep  = 4096
	catalogBytes = 1 << 20
)

// catalog updates and returns a tenant's catalog, or nil if it has no traces. The caller holds
// traceNames.mu but not the state lock.
func (svc *Telemetry) catalog(tenant queend.ID) (*traceCatalog, error) {
	n := &svc.traceNames
	defer n.recount()
	for {
		n.recount()
		if svc.traceIndexTooLarge() {
			n.catalogs = nil
			return nil, errTraceIndex
		}
		var v *store.View
		var p *state.Partition
		var c *traceCatalog
		var start queend.Offset
		svc.engine.Locked(func() {
			if p = svc.tracesPartition(tenant); p == nil {
				return
			}
			c = n.catalogs[tenant]
			if scrubbed := svc.store.ScrubbedAt.Load(); c == nil || c.partition != p || c.scrubbed != scrubbed {
				c = &traceCatalog{partition: p, scrubbed: scrubbed, names: map[string][]traceRef{}}
			}
			start = p.Start
			if c.next = max(c.next, p.Start); c.next < p.End {
				v = svc.store.View(p, c.next, catalogStep)
			}
		})
		if p == nil {
			delete(n.catalogs, tenant)
			return nil, nil
		}
		if n.catalogs == nil {
			n.catalogs = map[queend.ID]*traceCatalog{}
		}
		n.catalogs[tenant] = c
		c.forget(start)
		if v == nil {
			return c, nil
		}
		msgs, err := v.Read(catalogBytes)
		v.Release()
		if err != nil {
			return nil, err
		}
		if err := c.add(svc, msgs); err != nil {
			return nil, err
		}
		if len(msgs) == catalogStep {
			engine.Notify(svc.engine.Memory.Signal)
		}
	}
}

func (c *traceCatalog) add(svc *Telemetry, msgs []segment.Message) error {
	for i := range msgs {
		m := &msgs[i]
		c.next = m.Offset + 1
		if m.Gone || IsErased(m) {
			continue
		}
		tr, err := svc.traceOf(m)
		if err != nil {
			return err
		}
		ref := traceRef{m.Offset, segment.Hash(m.TxnID), m.Time, tr.owner()}
		slices.Sort(tr.Names)
		for _, name := range slices.Compact(tr.Names) {
			c.names[name] = append(c.names[name], ref)
			c.refs++
		}
	}
	return nil
}

// forget drops the traces below an offset.
func (c *traceCatalog) forget(below queend.Offset) {
	if below <= c.start {
		return
	}
	c.start = below
	for name, refs := range c.names {
		i, _ := slices.BinarySearchFunc(refs, below, func(r traceRef, off queend.Offset) int { return cmp.Compare(r.off, off) })
		c.refs -= int64(i)
		if i == len(refs) {
			delete(c.names, name)
		} else if i > 0 {
			c.names[name] = slices.Clone(refs[i:])
		}
	}
}

// ScanTracesByName visits a page of the traces with a name, newest first, until visit fails.
func (svc *Telemetry) ScanTracesByName(ctx context.Context, tenant queend.ID, name string, limit, offset int, visit func(*Trace) error) (total int, err error) {
	p, at, total, err := svc.tracesNamed(tenant, engine.ScopeOf(ctx), name, limit, offset)
	if err == nil {
		err = svc.engine.AwaitAll(ctx)
	}
	if err != nil {
		return 0, err
	}
	return total, svc.readTraces(ctx, p, at, visit)
}

// tracesNamed returns the offsets for ScanTracesByName.
func (svc *Telemetry) tracesNamed(tenant queend.ID, scope queend.Scope, name string, limit, offset int) (p *state.Partition, at []queend.Offset, total int, err error) {
	svc.traceNames.mu.Lock()
	defer svc.traceNames.mu.Unlock()
	c, err := svc.catalog(tenant)
	if c == nil || err != nil {
		return nil, nil, 0, err
	}
	refs := refsWithin(scope, c.names[name])
	for i := len(refs) - 1 - max(offset, 0); i >= 0 && len(at) < limit; i-- {
		at = append(at, refs[i].off)
	}
	return c.partition, at, len(refs), nil
}

// TraceName sums up the traces with one name.
type TraceName struct {
	Name     string
	Traces   int
	Messages int   // distinct messages traced
	LastSeen int64 // microseconds
}

// TraceNamePage is a page of names with the total count.
type TraceNamePage struct {
	Names []TraceName
	Total int
}

// TraceNames returns a page of trace names, most recently used first.
func (svc *Telemetry) TraceNames(ctx context.Context, tenant queend.ID, limit, offset int) (TraceNamePage, error) {
	names, total, err := svc.namesInUse(tenant, engine.ScopeOf(ctx), limit, offset)
	if err != nil {
		return TraceNamePage{}, err
	}
	return TraceNamePage{names, total}, svc.engine.AwaitAll(ctx)
}

func (svc *Telemetry) namesInUse(tenant queend.ID, scope queend.Scope, limit, offset int) (names []TraceName, total int, err error) {
	svc.traceNames.mu.Lock()
	defer svc.traceNames.mu.Unlock()
	c, err := svc.catalog(tenant)
	if c == nil || err != nil {
		return []TraceName{}, 0, err
	}
	all := make([]TraceName, 0, len(c.names))
	for name, refs := range c.names {
		if refs = refsWithin(scope, refs); len(refs) > 0 {
			all = append(all, TraceName{Name: name, Traces: len(refs), LastSeen: refs[len(refs)-1].at})
		}
	}
	total = len(all)
	slices.SortFunc(all, func(x, y TraceName) int {
		return cmp.Or(cmp.Compare(y.LastSeen, x.LastSeen), strings.Compare(x.Name, y.Name))
	})
	if limit <= 0 { // a store.Page would take this as no limit
		return []TraceName{}, total, nil
	}
	all = store.Within(all, store.Page{Offset: offset, Limit: limit})
	for i := range all {
		addresses := map[uint64]bool{}
		for _, r := range refsWithin(scope, c.names[all[i].Name]) {
			addresses[r.address] = true
		}
		all[i].Messages = len(addresses)
	}
	return all, total, nil
}
