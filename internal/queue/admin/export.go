package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// Completions says which messages of a partition each group will not get, as of one moment.
type Completions struct {
	Journals  []queend.Offset    // of the messages that have one
	Start     queend.Offset      // the first retained message
	Groups    []GroupCompletions // by name
	Reserved  []state.Reservation
	Cancelled []state.AnnotationKey // the messages that are cancelled for a group, or for all
	Pauses    map[string]int64      // the seconds left for each paused group of the queue; 0: until it is resumed

	// More, unless it is 0, is the offset from which the completed and cancelled jobs need another call.
	More queend.Offset
}

// GroupCompletions says that a group has completed all messages before Next, and those in Done.
type GroupCompletions struct {
	Name string
	Next queend.Offset
	Done []state.DoneRange
	// Joined is the first message after its registration in the mode "new". It is 0 for any other group, and for one
	// that conflates.
	Joined queend.Offset
}

// maxExportedSpans bounds the spans of open jobs that one call visits, for all groups together.
const maxExportedSpans = 10_000

// Completions leaves out the jobs before from. It returns nothing for a partition that does not exist.
func (svc *Service) Completions(
	ctx context.Context, tenant queend.ID, queue, partition string, from queend.Offset,
) (Completions, error) {
	var out Completions
	err := svc.store.NewLookupUntil(ctx).Plan(func(lookup *store.IDLookup) (ready bool) {
		out, ready = Completions{Pauses: svc.pauses(svc.state.Queue(tenant, queue))}, true
		p := svc.state.PartitionNamed(tenant, queue, cmp.Or(partition, state.DefaultPartition))
		if p == nil || p.Queue.IsInternal() {
			return true
		}
		out.Start, out.Reserved = p.Start, slices.Clone(p.Reservations())
		out.addCancels(svc.state, p, from, state.Cancellation)
		out.addCancels(svc.state, p, from, state.Replacement) // a cancel leaves no dead letter either (J11)
		out.addJournals(svc.state, p, from)
		for _, name := range slices.Sorted(maps.Keys(p.Queue.Groups)) {
			g := p.Queue.Groups[name]
			pos, exact := delivery.PositionOf(lookup, g, p)
			done, more := pos.DoneRanges(from, 1+maxExportedSpans/len(p.Queue.Groups))
			if more != 0 {
				out.More = min(more, cmp.Or(out.More, more))
			}
			one := GroupCompletions{Name: name, Next: pos.Next, Done: done}
			if g.Mode == "new" && !g.Conflation {
				last, known := store.ImpliedOffset(g, p, lookup)
				one.Joined, exact = min(last+1, pos.Next), exact && known
			}
			out.Groups, ready = append(out.Groups, one), ready && exact
		}
		return ready
	})
	if err != nil {
		return Completions{}, err
	}
	return out, svc.engine.AwaitAll(ctx)
}

// addJournals fills Journals from an offset on. If the runs are too many, it lowers More.
func (c *Completions) addJournals(s *state.State, p *state.Partition, from queend.Offset) {
	examined := 0
	for key := range s.RunsIn(p, max(from, p.Start), cmp.Or(c.More, p.End)) {
		run, _ := s.Run(key)
		if examined == maxExportedSpans {
			c.More = run.At.Offset
			return
		}
		examined++
		if run.HasJournal() {
			c.Journals = append(c.Journals, run.At.Offset)
		}
	}
}

// addCancels adds the annotations of a kind to Cancelled, from an offset on. If they are too many, it lowers More.
func (c *Completions) addCancels(s *state.State, p *state.Partition, from queend.Offset, kind state.AnnotationKind) {
	at, most := state.Address{Partition: p.ID, Offset: max(from, p.Start)}, len(c.Cancelled)+maxExportedSpans
	for annotation := range s.AnnotationsFrom(state.AnnotationKey{Kind: kind, Queue: p.Queue.ID, At: at}) {
		off := annotation.At.Offset
		if annotation.At.Partition != p.ID || off >= cmp.Or(c.More, p.End) {
			return
		}
		if len(c.Cancelled) >= most && annotation.At != at {
			c.More = off
			return
		}
		if kind == state.Cancellation || !s.IsCancelled(p, outcome.AllGroups(p.Queue), off) {
			c.Cancelled, at = append(c.Cancelled, annotation.AnnotationKey), annotation.At
		}
	}
}

// pauses returns Completions.Pauses for a queue, which may be nil. The caller holds the lock.
func (svc *Service) pauses(q *state.Queue) map[string]int64 {
	if q == nil {
		return nil
	}
	left, now := map[string]int64{}, svc.engine.Now()
	for name, g := range q.Groups {
		if g.PausedUntil == state.Never {
			left[name] = 0
		} else if g.Paused(now) {
			left[name] = (g.PausedUntil - now + state.Second - 1) / state.Second
		}
	}
	return left
}
