package consume

import "queend/internal/queue/delivery"

// One pool could fill a whole pop, and keep the other keys of a flow policy waiting for that batch. While several keys
// are ready, a pool therefore gets a portion in each of its turns, and may have several turns in one pop (FL16).

// turnsPerKey is how many portions an equal share has. More follow the weights more closely.
const turnsPerKey = 4

// limitToPortion lowers the most jobs of a candidate that is being picked.
func (pk *popPicker) limitToPortion(c *candidate) {
	if keys := delivery.OpenKeys(c.group); keys > 1 && !pk.req.Pinned && c.partition.HoldsJobs() {
		c.portion = 1 + (c.max-1)/(turnsPerKey*keys)
		c.max = c.portion
	}
}

// furtherJobs returns an upper bound of what a candidate could get in further turns.
func (pk *popPicker) furtherJobs(c *candidate) int {
	most := int64(pk.pop.mostFrom(c.partition, c.group, pk.pop.limits.batch))
	return int(min(most, c.pos.MostDeliverable(c.group, c.partition))) - c.reserved
}

// awaitNextTurn puts a candidate that has filled its portion among the ready partitions again.
func (pk *popPicker) awaitNextTurn(c *candidate) {
	if c.portion > 0 && c.reserved >= c.portion && pk.furtherJobs(c) > 0 {
		pk.svc.delivery.UpdateReadiness(c.partition, c.group)
	}
}

// pickAgain gives a candidate whose partition has another turn its next portion, or all that is left if no other key
// wants any. turn has no tokens or places reserved.
func (pk *popPicker) pickAgain(c *candidate, turn *delivery.Taking, left *int) {
	d := pk.svc.delivery
	n := min(*left, pk.furtherJobs(c), d.Allowance(turn))
	if c.portion == 0 || n <= 0 {
		d.Reserve(turn, 0, false)
		return
	}
	if keys := delivery.OpenKeys(c.group); keys > 1 {
		n = min(n, max(c.portion, n/(turnsPerKey*keys)))
	}
	pk.examined-- // the number of keys bounds these turns
	*left -= n
	c.reserved += n
	d.Reserve(&c.taking, c.reserved, true)
	pk.awaitNextTurn(c)
}

// prepareGrown starts the reads that candidates need for their further portions.
func (pk *popPicker) prepareGrown() {
	for _, c := range pk.picked {
		if c.portion > 0 && c.reserved > c.portion && pk.limit(c, c.reserved) {
			pk.prepare(c)
		}
	}
}
