package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/header"
	"queend/internal/queue/produce"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// Import holds the groups, dead letters and flow keys of a queue from another broker. The queue must exist
// and its messages must have been pushed.
type Import struct {
	Tenant  queend.ID
	Queue   string
	Groups  []ImportGroup
	Letters []ImportLetter // oldest failure first

	FlowKeys    []ImportFlowKey
	Annotations map[string]string // replace those of the queue; nil: they stay

	// Deleted says that the groups are those from before the queue was deleted. One that has registered anew without a
	// filter then gets its old one, and one with a filter keeps that.
	Deleted bool

	// ForWorkers says that the import declares one group for the workers of a queue, and has nothing else (J12).
	ForWorkers bool
	DryRun     bool // nothing is changed
}

// ImportFlowKey has the effect of OverrideKey if it has an Override, and of PauseKey if it is Paused.
type ImportFlowKey struct {
	Group, Key   string
	Override     *state.KeyLimits
	Paused       bool
	PauseSeconds int64
}

// ImportGroup is a group with its cursors.
type ImportGroup struct {
	Name       string
	Mode       string // the subscription mode, as listings show it
	Start      int64  // start time in partitions without a cursor, in microseconds; negative: their beginning
	Conflation bool
	Cursors    []ImportCursor
	Where      string // its filter in either form, or ""
}

// ImportCursor is where a group resumes in a partition.
type ImportCursor struct {
	Partition string
	Next      queend.Offset // first message that is not done
	// With From, only the messages from there up to Next are done, also for a cursor that exists. A partition may then
	// be listed several times in a row.
	From *queend.Offset
}

// ImportLetter is a dead letter.
type ImportLetter struct {
	ID        queend.ID // the original id, which makes a repeated import harmless
	Partition string
	Group     string
	Offset    queend.Offset // of the message on this broker, or queend.NoOffset
	TxnID     []byte
	Producer  *string
	Headers   []byte // a JSON object, checked; nil: none
	Origin    header.Origin
	Payload   []byte // JSON, verbatim
	Priority  uint8
	Error     string
	LastError string
	Retries   int64
	Attempts  int64
	Enqueued  int64 // wall time in microseconds
}

// Imported counts what an import created. Known counts the cursors and dead letters that already
// existed and were left unchanged.
type Imported struct {
	Groups, Cursors, Letters, Known int

	Missed int64 // messages that the new cursors had yet to read, but retention had removed

	TookOver bool // the group has taken the place of the default group
}

// Import atomically creates groups, cursors, dead letters and missing partitions. Existing
// registrations and cursors are kept. Dead letters get the current time as their failure time. The
// flow keys and annotations change in the same record.
//
// A *Refusal changes nothing. It has CodeNotFound, CodeMaintenance, or a code of a push or of OverrideKey.
func (svc *Service) Import(ctx context.Context, in Import) (Imported, error) {
	size, err := in.check(svc)
	if err != nil {
		return Imported{}, err
	}
	filters, err := svc.parseFilters(in.Groups)
	if err != nil {
		return Imported{}, err
	}
	release, err := svc.engine.Admission.Admit(ctx, size)
	if err != nil {
		return Imported{}, err
	}
	defer release()
	var lsn queend.LSN
	var out Imported
	envelopes := svc.encryptLetters(&in)
	unread := svc.store.NewLookupUntil(ctx).Plan(func(lookup *store.IDLookup) (ready bool) {
		q := svc.state.Queue(in.Tenant, in.Queue)
		switch {
		case svc.state.Maintenance:
			err = engine.ErrPushMaintenance
		case q == nil || q.IsInternal():
			err = engine.Refuse(engine.CodeNotFound, "Queue not found")
		default:
			p := importPlan{
				cursorPlan: cursorPlan{svc: svc,
					lookup: lookup}, rec: svc.engine.Begin(), queue: q, deleted: in.Deleted,
				partitions: map[string]*state.Partition{}, deadLetters: map[queend.ID]bool{},
			}
			p.rec.Encoder.Grow(int(min(size, engine.MaxAtomicRecord)))
			out, err = p.plan(&in, filters, envelopes)
			if p.unready {
				return false
			}
			if err == nil && !in.DryRun {
				for _, f := range p.overridden {
					delivery.OfFlow(f).OverriddenAt = p.rec.Timestamp
				}
				lsn = svc.engine.Commit(p.rec)
			}
		}
		return true
	})
	if err = cmp.Or(unread, err); err != nil {
		return Imported{}, err
	}
	return out, svc.engine.Await(ctx, lsn)
}

// parseFilters returns the filter of each group, or nil.
func (svc *Service) parseFilters(groups []ImportGroup) ([]*where.Filter, error) {
	filters, size := make([]*where.Filter, len(groups)), 0
	for i := range groups {
		g := &groups[i]
		filter, err := svc.engine.ParseFilter(g.Where)
		switch size += len(g.Where); {
		case err != nil:
			return nil, err
		case filter == nil:
			continue
		case size > maxImportedFilters:
			return nil, engine.Refuse(engine.CodeBadRequest, "too large: the filters of one import must fit into 1 MiB")
		case g.Name == state.QueueMode || g.Conflation:
			return nil, engine.Refuse(engine.CodeBadRequest, "where needs a named group without conflation")
		}
		filters[i] = filter
	}
	return filters, nil
}

var (
	errLongTxnID      = engine.Refuse(engine.CodeBadRequest, "transactionId is longer than 65535 bytes")
	errImportTooLarge = engine.Refuse(engine.CodeBadRequest, "too large: what an import stores must fit into 255 MiB")
)

// maxImportedFilters bounds the bytes of the filters in an import, which are parsed again under the lock.
const maxImportedFilters = 1 << 20

// encryptLetters encrypts the payloads of the dead letters outside the lock, if the queue requires
// that. Where an envelope is nil, the plan encrypts the payload or refuses it.
func (svc *Service) encryptLetters(in *Import) [][]byte {
	envelopes, encrypts := make([][]byte, len(in.Letters)), svc.producer.Encrypts(in.Tenant, in.Queue)
	for i := range in.Letters {
		if stored, encrypted, _ := svc.producer.Protect(encrypts, in.Letters[i].Payload, nil); encrypted {
			envelopes[i] = stored
		}
	}
	return envelopes
}

// check rejects overlong names and ids, completes the import, and returns the bytes to charge to the write budget.
func (in *Import) check(svc *Service) (size int64, err error) {
	if in.ForWorkers && !in.isOneGroup() {
		return 0, engine.Refuse(engine.CodeBadRequest, "forWorkers needs one group without cursors, and nothing else")
	}
	for i := range in.Groups {
		g := &in.Groups[i]
		g.Name = state.OrQueueMode(g.Name)
		if err := engine.CheckNames(in.Queue, "", g.Name); err != nil {
			return 0, err
		}
		for k := range g.Cursors {
			if err := engine.CheckNames(in.Queue, g.Cursors[k].Partition, g.Name); err != nil {
				return 0, err
			}
		}
		size += int64(64*(1+len(g.Cursors)) + len(g.Where))
	}
	for i := range in.Letters {
		l := &in.Letters[i]
		l.Group = state.OrQueueMode(l.Group)
		if err := engine.CheckNames(in.Queue, l.Partition, l.Group); err != nil {
			return 0, err
		}
		if max(len(l.TxnID), len(l.Origin.TxnID)) > produce.MaxTxnBytes {
			return 0, errLongTxnID
		}
		l.Headers = svc.withOrigin(l.Headers, l.Origin)
		size += int64(len(l.Payload) + len(l.Headers) + len(l.TxnID) + len(l.Error) + 128)
	}
	for _, k := range in.FlowKeys {
		if k.Override != nil {
			if err := completeOverride(k.Override); err != nil {
				return 0, refusalOfKey(k.Key, err)
			}
		}
		size += int64(len(k.Group) + len(k.Key) + 64)
	}
	return size, nil
}

func (in *Import) isOneGroup() bool {
	if len(in.Groups) != 1 || in.Annotations != nil {
		return false
	}
	return len(in.Groups[0].Cursors)+len(in.Letters)+len(in.FlowKeys) == 0
}

// importPlan builds the record of an import.
type importPlan struct {
	cursorPlan
	rec         *state.Record
	queue       *state.Queue
	deleted     bool
	partitions  map[string]*state.Partition // the partitions that rec creates, by name
	deadLetters map[queend.ID]bool          // the ids of the dead letters that rec files
	overridden  []*state.Flow               // the policies whose overrides rec changes
	out         Imported
}

func (p *importPlan) plan(in *Import, filters []*where.Filter, envelopes [][]byte) (Imported, error) {
	planGroup := p.group
	if in.ForWorkers {
		planGroup = p.groupForWorkers
	}
	for i := range in.Groups {
		if err := planGroup(&in.Groups[i], filters[i]); err != nil {
			return p.out, err
		}
	}
	var err error
	if p.out.Cursors, err = p.finish(p.rec); err != nil {
		return p.out, err
	}
	for i := range in.Letters {
		if err := p.deadLetter(&in.Letters[i], envelopes[i]); err != nil {
			return p.out, err
		}
	}
	if err := p.flowKeys(in.FlowKeys); err != nil {
		return p.out, err
	}
	if err := p.svc.annotate(p.rec, p.queue.ID, in.Annotations); err != nil {
		return p.out, err
	}
	if p.rec.Size() > engine.MaxAtomicRecord {
		return p.out, errImportTooLarge
	}
	return p.out, p.svc.engine.Memory.CheckGrowth(p.queue.Name, len(p.partitions)+p.out.Groups+len(p.deadLetters))
}

// partition finds a partition, or plans it.
func (p *importPlan) partition(name string) *state.Partition {
	name = cmp.Or(name, state.DefaultPartition)
	if found := p.svc.state.Partition(p.queue, name); found != nil {
		return found
	}
	if planned := p.partitions[name]; planned != nil {
		return planned
	}
	ev := p.svc.engine.NewPartition(p.rec, p.queue.ID, name)
	p.rec.AddPartition(ev, p.svc.engine.FirstOffset(p.queue))
	p.partitions[name] = p.svc.plannedPartition(p.queue, name, ev.ID)
	return p.partitions[name]
}

// groupForWorkers plans a group that must not become the second of a job queue by accident (J12).
func (p *importPlan) groupForWorkers(in *ImportGroup, filter *where.Filter) error {
	known := p.queue.Groups[in.Name]
	if known != nil && known.Popped {
		return p.group(in, filter)
	}
	heir, err := p.svc.engine.DeclareGroup(p.rec, p.queue, in.Name, filter != nil || in.Conflation)
	if heir != nil || err != nil {
		p.out.TookOver = heir != nil
		return err
	}
	g, err := p.activate(in, filter)
	if err == nil && filter == nil {
		p.svc.engine.NoteFirstGroup(p.rec, g)
	}
	return err
}

// activate plans the registration of a group, with its filter.
func (p *importPlan) activate(in *ImportGroup, filter *where.Filter) (g *state.Group, err error) {
	g = p.queue.Groups[in.Name]
	if g == nil {
		g, err = p.register(in)
	} else if !g.Popped {
		err = p.svc.engine.Memory.AddGroupSet(p.rec, g.Activation())
	}
	if err != nil {
		return nil, err
	}
	return g, p.filter(g.ID, in, filter)
}

func (p *importPlan) group(in *ImportGroup, filter *where.Filter) error {
	g, err := p.activate(in, filter)
	if err != nil {
		return err
	}
	for i, c := range in.Cursors {
		at := p.partition(c.Partition)
		if c.Next < 0 || c.Next > at.End {
			return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("partition %q has no place %d for a cursor, it ends at %d", at.Name, c.Next, at.End))
		}
		change, first := p.of(g, at)
		isNew, last := change.before.Cursor == nil, i == len(in.Cursors)-1 || in.Cursors[i+1].Partition != c.Partition
		if first && !isNew {
			p.out.Known++
		} else if last && isNew {
			p.out.Missed += int64(max(at.Start-c.Next, 0))
		}
		if c.From != nil {
			change.complete(*c.From, c.Next)
		} else if isNew {
			change.before = delivery.Position{Committed: min(at.Start, c.Next) - 1}
			change.complete(0, c.Next)
		}
	}
	return nil
}

// filter plans the filter of a group, if it has one. A group that would receive other messages is refused (G14).
func (p *importPlan) filter(id queend.GroupID, in *ImportGroup, filter *where.Filter) error {
	known := p.queue.Groups[in.Name]
	lacksFilter := known != nil && known.Filter == nil && !known.Conflation
	switch {
	case filter == nil:
	case known == nil, lacksFilter && (p.deleted || !known.Popped):
		p.rec.Add(&state.GroupFiltered{ID: id, Filter: filter})
	case p.deleted && known.Filter != nil:
	case known.Filter == nil || !filter.AgreesWith(known.Filter):
		return engine.Refuse(engine.CodeWhereMismatch,
			fmt.Sprintf("group %q exists on queue %q with another filter or without one", in.Name, p.queue.Name))
	}
	return nil
}

// register plans a group that the queue does not have.
func (p *importPlan) register(in *ImportGroup) (*state.Group, error) {
	sub := state.Subscription{Mode: in.Mode, Seed: p.svc.state.Clock.Steady(in.Start)}
	switch {
	case in.Name == state.QueueMode || in.Start < 0:
		sub = state.Subscription{Mode: "all", Seed: state.BeforeAll}
	case in.Mode != "new" && in.Mode != "all":
		sub.Mode = "timestamp"
	default:
		sub.Seed = min(sub.Seed, p.rec.Timestamp) // the clock of the source may be ahead
	}
	ev := p.svc.engine.NewGroup(p.rec, p.queue.ID, in.Name, sub, in.Conflation && in.Name != state.QueueMode)
	p.out.Groups++
	return ev.Preview(p.queue), p.svc.engine.Memory.AddGroupSet(p.rec, ev)
}

func (p *importPlan) deadLetter(in *ImportLetter, envelope []byte) error {
	if in.ID.IsZero() {
		in.ID = p.svc.engine.MintID(p.rec.Timestamp)
	} else if p.deadLetters[in.ID] || p.svc.state.DeadLetters[in.ID] != nil || p.wasReplayed(in) {
		p.out.Known++
		return nil
	}
	payload, encrypted, reason := p.svc.producer.Protect(p.queue.Options.EncryptionEnabled, in.Payload, envelope)
	if reason != "" {
		return engine.Refuse(engine.CodeBadRequest, reason)
	}
	m := segment.Message{ID: in.ID, TxnID: in.TxnID, Headers: in.Headers, Encrypted: encrypted, Priority: in.Priority}
	if in.Producer != nil {
		m.Producer, m.HasProducer = []byte(*in.Producer), true
	}
	p.svc.deadLetters.Add(p.rec, p.partition(in.Partition), in.Group, p.offsetOf(in), &m, &deadletter.Body{
		Retries: in.Retries, Attempts: in.Attempts, Enqueued: p.svc.state.Clock.Steady(in.Enqueued), Text: in.Error, LastError: in.LastError, Payload: payload,
	})
	p.deadLetters[in.ID] = true
	p.out.Letters++
	return nil
}

// offsetOf finds the message of a dead letter that names none. A restore may have moved it in the source.
func (p *importPlan) offsetOf(in *ImportLetter) queend.Offset {
	at := p.partition(in.Partition)
	if in.Offset != queend.NoOffset || in.Origin.ID.IsZero() || at.Unwritten() || at.Empty() {
		return in.Offset
	}
	last, ready := p.lookup.FindLast(at, in.TxnID, p.rec.Timestamp, max(at.Start, at.LocalIDs()), at.End-1)
	var m segment.Message
	if ready && last.Found {
		m, _, ready = p.lookup.Messages().Get(at, last.Offset)
	}
	p.unready = p.unready || !ready
	if _, origin := header.SplitOrigin(m.Headers); origin.ID == in.Origin.ID {
		return last.Offset
	}
	return queend.NoOffset
}

// wasReplayed reports whether the partition or the pool of a dead letter has its replay, which a second one would
// repeat.
func (p *importPlan) wasReplayed(in *ImportLetter) bool {
	places := []*state.Partition{p.partition(in.Partition)}
	if pool, is := state.JobPool(in.Partition); is {
		places = slices.AppendSeq(places, p.svc.state.PoolPartitions(p.queue, pool))
	}
	return slices.ContainsFunc(places, func(at *state.Partition) bool {
		if at.Unwritten() {
			return false
		}
		replay, ready := p.lookup.Find(at, in.ID.Append([]byte("dlq:")), state.BeforeAll, 0, at.End-1)
		p.unready = p.unready || !ready
		return replay.Found
	})
}

func (p *importPlan) flowKeys(keys []ImportFlowKey) error {
	planned, added := map[[2]string]bool{}, map[*state.Flow]int{}
	for _, k := range keys {
		group := state.OrQueueMode(k.Group)
		f := p.queue.Flows[group]
		if f == nil {
			return noFlowPolicy(p.queue, group)
		}
		if err := checkKey(f, k.Key); err != nil {
			return refusalOfKey(k.Key, err)
		}
		if planned[[2]string{group, k.Key}] {
			return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("flow key %q is listed twice", k.Key))
		}
		planned[[2]string{group, k.Key}] = true
		next := f.Key(k.Key)
		if k.Override != nil {
			next.Override = *k.Override
		}
		if k.Paused {
			next.PausedUntil = max(next.PausedUntil, pauseEnd(p.rec.Timestamp, k.PauseSeconds))
		}
		if next == f.Key(k.Key) {
			continue
		}
		if f.Key(k.Key) == (state.FlowKey{}) {
			added[f]++
			if f.KeyCount()+added[f] > state.MaxFlowKeys {
				return errTooManyKeys
			}
		}
		if next.Override != f.Key(k.Key).Override {
			p.overridden = append(p.overridden, f)
		}
		p.rec.Add(&state.FlowKeySet{FlowRef: f.Ref(), Key: k.Key, FlowKey: next})
	}
	return nil
}

// refusalOfKey makes a refusal say which of the keys of an import it concerns.
func refusalOfKey(key string, err error) error {
	if refusal, ok := errors.AsType[*engine.Refusal](err); ok {
		return engine.Refuse(refusal.Code, fmt.Sprintf("flow key %.200q: %s", key, refusal.Text))
	}
	return err
}

// withOrigin returns the headers to store for an imported message or dead letter.
func (svc *Service) withOrigin(own []byte, origin header.Origin) []byte {
	if !svc.engine.IsUpgraded() { // an older member of a cluster could not read it
		origin.TxnID = nil
	}
	return header.AddOrigin(own, origin)
}
