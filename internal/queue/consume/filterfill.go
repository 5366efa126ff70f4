package consume

import "slices"

// maxRefills bounds the rounds of refill, as filterGrace does its time.
const maxRefills = 256

// refill collects more candidates after a read has shown that those of a filtered group leave the batch short. They
// were chosen by their backlog, of which little may match (G6).
func (pk *popPicker) refill() {
	filtered := func(c *candidate) bool { return c.read.filtering != nil }
	if pk.pop.limits.partitions == 1 || pk.pop.reader.needsDisk() || !slices.ContainsFunc(pk.picked, filtered) {
		return
	}
	if pk.refills == 0 {
		pk.refillEnd = pk.svc.engine.Now() + filterGrace
	}
	if pk.refills == maxRefills || pk.svc.engine.Now() >= pk.refillEnd {
		return
	}
	if left, bytes := pk.dropUnmatched(); left > 0 && bytes < pk.svc.engine.Config.PopMaxBytes {
		pk.refills++
		pk.collect(left)
	}
}

// dropUnmatched passes and drops the candidates without a match. It returns how many messages the others leave for the
// batch, and how many bytes they hold.
func (pk *popPicker) dropUnmatched() (left int, bytes int64) {
	rec := pk.svc.engine.Begin()
	left = pk.pop.limits.batch
	pk.picked = slices.DeleteFunc(pk.picked, func(c *candidate) bool {
		bytes += c.read.bytes()
		if left <= 0 || !pk.limit(c, left) {
			return false
		}
		v := pk.prepare(c)
		if v.action == actionDeliver {
			left -= len(c.msgs)
		}
		if v.action != actionDrop || v.passTo == 0 || len(v.unwanted) > 0 {
			return false
		}
		pk.pop.ordered.pass(rec, c, &v)
		pk.drop(c, 0)
		return true
	})
	pk.svc.engine.Commit(rec)
	return left, bytes
}
