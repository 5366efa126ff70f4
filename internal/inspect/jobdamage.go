package inspect

import (
	"cmp"
	"errors"
	"fmt"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// jobDamage is the unfinished jobs of a partition that a pop has last found damaged, and has set aside (P3).
type jobDamage struct {
	first, end queend.Offset
	jobs       int64 // 0 if none are known
}

func damageOf(pos delivery.Position, g *state.Group, p *state.Partition) jobDamage {
	found, is := errors.AsType[delivery.DamagedJobs](delivery.Of(g).Damaged[p.ID])
	if !is {
		return jobDamage{}
	}
	open, first := pos.Cursor.Jobs(), max(found.First, pos.Next)
	unfinished := pos.Untouched()
	if span := open.FirstFrom(first); span != nil {
		unfinished = span.First
	}
	first = max(first, unfinished)
	end := max(open.StepEnd(first, found.Last+1), first)
	return jobDamage{first, end, pos.Count(g, p, first, end)}
}

// explains reports whether the delay of a span is due to damage. Nothing else delays a job before its first delivery.
func (d jobDamage) explains(span *state.JobSpan) bool {
	overlaps := span.First < d.end && span.Last >= d.first
	return overlaps || span.Deliveries == 0
}

// passesDamage reports whether jobs are ready although their partition is damaged.
func (j *jobStanding) passesDamage() bool { return j.damage.jobs > 0 && j.Ready > 0 }

func (v *survey) addDamagedJobs(s *standing) {
	d, head := s.jobs.damage, s.next
	if d.jobs > 0 {
		head = d.first
	}
	n := cmp.Or(d.jobs, s.jobs.Ready)
	v.blocked++
	v.damaged.add(s.part(n, head, Damaged, 0), n, n)
}

// damageSummary describes the damage of a partition.
func damageSummary(s *standing, reason string) string {
	if s.jobs == nil || s.jobs.damage.jobs == 0 {
		return fmt.Sprintf("Partition %q cannot be read from offset %d on, because %s. That holds up %s.",
			s.partition.Name, s.head, reason, count(s.lag, "message"))
	}
	return fmt.Sprintf("At least %s of partition %q, from offset %d on, cannot be read, because %s. "+
		"Damaged jobs are tried again every minute, and hold up no other job.",
		count(s.lag, "job"), s.partition.Name, s.head, reason)
}
