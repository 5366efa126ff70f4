package fuzz

import (
	"errors"
	"fmt"
	"slices"

	"queend/internal/queue/consume"
)

// A response is checked against the flow policies in two steps. checkLimits rejects one that has too much, and
// setDue finds what the pop had to take, so that checkAnswer rejects one that has too little.

// checkLimits checks that no claim exceeds a limit, or has a paused key (FL20, FL24, FL31).
func (m *model) checkLimits(c *popCall, claims []claim) error {
	for _, cl := range claims {
		if _, most := m.allowance(c, cl.groupPartition, usesOf(claims)); len(cl.msgs) > most {
			return fmt.Errorf("%s/%s: %d messages, the limits allow %d", cl.p.q.name, cl.p.name, len(cl.msgs), most)
		}
	}
	return nil
}

func usesOf(claims []claim) (taken []use) {
	for _, cl := range claims {
		taken = append(taken, use{cl.groupPartition, len(cl.msgs)})
	}
	return taken
}

func messagesBesides(taken []use, but groupPartition) (n int) {
	for _, u := range taken {
		if u.groupPartition != but {
			n += u.messages
		}
	}
	return n
}

// setDue notes in each offer and claim how many messages no limit has kept from the pop (FL16, FL27).
func (m *model) setDue(c *popCall, gps []groupPartition, offers []offer, claims []claim, batch int) {
	taken := usesOf(claims)
	if len(claims) > 0 {
		taken = m.withOverestimates(c, gps, offers, taken)
	}
	overestimated := !slices.Equal(taken, usesOf(claims))
	due := func(o *offer) {
		least, _ := m.allowance(c, o.groupPartition, taken)
		if overestimated && (o.g.flow() != nil || o.p.q.opts.Priorities) { // it gets no more than the room that the others seemed to leave
			least = min(least, batch-messagesBesides(taken, o.groupPartition))
		}
		o.due = min(len(o.offs), o.least, least)
	}
	for i := range offers {
		due(&offers[i])
	}
	for i := range claims {
		due(&claims[i].offer)
	}
}

// withOverestimates adds the partitions that have less to deliver than their metadata suggests. A pop may have
// kept tokens and a place for each while it read from disk. Only an empty pop then looks again.
func (m *model) withOverestimates(c *popCall, gps []groupPartition, offers []offer, taken []use) []use {
	for _, l := range gps {
		deliverable := 0 // for sure
		if i := slices.IndexFunc(offers, func(o offer) bool { return o.groupPartition == l }); i >= 0 && !offers[i].mayBePutBack() {
			deliverable = len(offers[i].offs)
		}
		if estimate := c.mostOf(m.estimate(l)); estimate > deliverable || m.mayBeIsolated(l) {
			taken = append(slices.DeleteFunc(taken, func(u use) bool { return u.groupPartition == l }), use{l, estimate})
		}
	}
	return taken
}

// checkEmptyReason checks that an empty pop names the limits if they are the reason, and only if one applies (FL29).
func (m *model) checkEmptyReason(c *popCall, gps []groupPartition, offers []offer, res *consume.PopResult) error {
	switch limited := res.Empty == consume.EmptyLimited; {
	case len(res.Messages) > 0 || c.Wait: // the state may have changed since a parked pop has looked
	case limited && len(m.unheld(c, gps)) == len(gps):
		return errors.New("the pop is limited, but no partition is held")
	case !limited && slices.ContainsFunc(offers, func(o offer) bool { return o.least > 0 && !m.mayBeIsolated(o.groupPartition) }):
		return fmt.Errorf("the pop is empty for the reason %q, but partitions are held", res.Empty)
	}
	return nil
}
