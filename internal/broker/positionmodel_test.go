package broker

import (
	"math/rand/v2"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// scatteredEnd is the number of messages in a scattered partition.
const scatteredEnd = 16

// scattered is the model of a partition with a random start, reservations, and a cursor with marks for the group "g".
type scattered struct {
	*state.Partition
	forGroup []queend.Offset // the retained messages that are not reserved for another group
	pending  []queend.Offset // those of them that the group has not completed
}

func between(all []queend.Offset, from, end queend.Offset) []queend.Offset {
	return slices.DeleteFunc(slices.Clone(all), func(off queend.Offset) bool { return off < from || off >= end })
}

func countBetween(all []queend.Offset, from, end queend.Offset) int64 {
	return int64(len(between(all, from, end)))
}

func (s *scattered) next() queend.Offset { return append(slices.Clone(s.pending), scatteredEnd)[0] }

// scatter returns three such partitions. Message n of each is pushed n seconds after the call.
func (r *rig) scatter(random *rand.Rand) (all []*scattered) {
	r.options(func(*state.Options) {})
	r.popAs("g", 1)
	names := series("p", 3)
	for _, id := range series("", scatteredEnd) {
		for _, name := range names {
			r.pushTo("q", name, id)
		}
		r.later(state.Second)
	}
	if random.IntN(2) == 0 {
		r.flushed()
	}
	r.b.Engine.Locked(func() {
		rec := r.b.Engine.Begin()
		for _, name := range names {
			all = append(all, scatterOne(rec, r.part(name), random))
		}
		r.b.Engine.Commit(rec)
	})
	return all
}

func scatterOne(rec *state.Record, p *state.Partition, random *rand.Rand) *scattered {
	s, start := &scattered{Partition: p}, queend.Offset(random.IntN(5))
	cur := (&state.Cursor{Group: p.Queue.Groups["g"].ID, Committed: queend.Offset(random.IntN(8) - 1)}).Clone()
	for off := range queend.Offset(scatteredEnd) {
		owner, done := []string{"", "", "g", "other"}[random.IntN(4)], random.IntN(3) == 0
		if owner != "" {
			one := state.Reservation{First: off, Last: off, Group: owner}
			rec.Add(&state.Reserved{Partition: p.ID, Reservation: one})
		}
		if done {
			cur.Inflight.Marks = cur.Marks().WithDone(off)
		}
		if off < start || owner == "other" {
			continue
		}
		s.forGroup = append(s.forGroup, off)
		if off > cur.Committed && !done {
			s.pending = append(s.pending, off)
		}
	}
	cur.Normalize()
	rec.Add(&state.LogStart{Partition: p.ID, Start: start})
	rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *cur})
	return s
}

// drains checks that the group gets exactly the pending messages, in batches of any size.
func (r *rig) drains(s *scattered, random *rand.Rand) {
	var got []queend.Offset
	for range scatteredEnd {
		res := r.popReq(func(p *consume.PopRequest) {
			p.Group, p.Pinned, p.Partition = "g", true, s.Name
			p.Batch, p.AutoAck = 1+random.IntN(4), random.IntN(3) == 0
		})
		for _, m := range res.Messages {
			got = append(got, m.Offset)
			if !res.LeaseID.IsZero() {
				r.said((&popped{r, res}).ack(string(m.TxnID)+"=completed"), "ok")
			}
		}
	}
	assert.Assert(r, slices.Equal(got, s.pending), "%s delivers %v, want %v", s.Name, got, s.pending)
}

func TestAGroupGetsWhatIsNeitherDoneNorRemovedNorReservedForAnother(t *testing.T) {
	forSeeds(t, 20, func(r *rig, random *rand.Rand) {
		for _, s := range r.scatter(random) {
			g := s.Queue.Groups["g"]
			pos, _ := delivery.PositionOf(nil, g, s.Partition)
			assert.Equal(r, pos.Next, s.next())
			for from := pos.Next; from < scatteredEnd; from++ {
				end := queend.Offset(random.IntN(scatteredEnd + 1))
				assert.Equal(r, pos.Count(g, s.Partition, from, end), countBetween(s.pending, from, end))
				assert.Equal(r, delivery.Pending(nil, s.Partition, from, end), countBetween(s.forGroup, from, end))
			}
			r.drains(s, random)
		}
	})
}

func TestR44_ASeekRepeatsAndSkipsWhatItReports(t *testing.T) {
	forSeeds(t, 20, func(r *rig, random *rand.Rand) {
		target := queend.Offset(random.IntN(10))
		req := admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", OnlyBack: random.IntN(2) == 0}
		req.To.At = r.now + int64(target)*state.Second - state.Second/2
		all := r.scatter(random)
		want := admin.SeekResult{Partitions: len(all)}
		for _, s := range all {
			if req.OnlyBack && s.next() <= max(target, s.Start) {
				continue
			}
			want.Skipped += countBetween(s.pending, 0, target)
			want.Repeated += countBetween(s.forGroup, target, s.End) - countBetween(s.pending, target, s.End)
			s.pending = between(s.forGroup, target, s.End)
		}
		got, err := r.b.Admin.Seek(r.Context(), req)
		r.must(err)
		assert.Equal(r, got, want)
		for _, s := range all {
			r.drains(s, random)
			for _, off := range []queend.Offset{s.Start - 1, s.Start, s.End, s.End + 1} {
				req.Partition, req.To = &s.Name, admin.SeekTarget{Offset: &off}
				_, err := r.b.Admin.Seek(r.Context(), req)
				assert.Equal(r, err == nil, off == s.Start || off == s.End, "offset %d: %v", off, err)
			}
		}
	})
}
