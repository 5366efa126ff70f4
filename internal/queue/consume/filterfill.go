package consume

import (
	"slices"

	"queend/internal/state"
)

// maxRefills bounds the rounds of refill, as filterGrace does its time.
const maxRefills = 256

// refill collects more candidates after a read has shown that those of a filtered group leave the batch short. They
// were chosen by their backlog, of which little may match (G6).
func (p *popPlan) refill() {
	filtered := func(c *candidate) bool { return c.read.filtering != nil }
	if p.limits.partitions == 1 || p.needsDisk() || !slices.ContainsFunc(p.picked, filtered) {
		return
	}
	if p.refills == 0 {
		p.refillEnd = p.svc.engine.Now() + filterGrace
	}
	if p.refills == maxRefills || p.svc.engine.Now() >= p.refillEnd {
		return
	}
	if left, bytes := p.dropUnmatched(); left > 0 && bytes < p.svc.engine.Config.PopMaxBytes {
		p.refills++
		p.collect(left)
	}
}

// dropUnmatched passes and drops the candidates without a match. It returns how many messages the others leave for the
// batch, and how many bytes they hold.
func (p *popPlan) dropUnmatched() (left int, bytes int64) {
	rec := p.svc.engine.Begin()
	left = p.limits.batch
	p.picked = slices.DeleteFunc(p.picked, func(c *candidate) bool {
		bytes += c.read.bytes()
		if left <= 0 || !p.limit(c, left) {
			return false
		}
		v := p.prepare(c, p.svc.engine.Config.PopMaxBytes)
		if v.action == actionDeliver {
			left -= len(c.msgs)
		}
		if v.action != actionDrop || v.passTo == 0 || len(v.unwanted) > 0 {
			return false
		}
		p.pass(rec, c, &v)
		p.drop(c, 0)
		return true
	})
	p.svc.engine.Commit(rec)
	return left, bytes
}

// findPicked returns the candidate of a partition, or nil.
func (p *popPlan) findPicked(part *state.Partition, g *state.Group) *candidate {
	for _, c := range p.picked {
		if c.partition == part && c.group == g {
			return c
		}
	}
	return nil
}
