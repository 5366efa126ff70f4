package delivery

import (
	"queend/internal/state"
)

// A message that crashes its worker takes along all others that the worker holds, of whatever partition or pop. The
// broker cannot tell which leases share a process, so it keeps the suspects apart in time, for the whole group (A3).
//
// A delivery is lost if its lease ends without an ack, and a suspect is a message that has lost one:
//
//   - Suspects with one loss all run together, because most crashes have nothing to do with a message.
//   - Suspects with more run only beside those with as many. One goes first, and each ack lets more follow. The next
//     crash therefore hits fewer messages, until it hits one alone. Only such a message is given up.
//   - Nobody waits for the others without end, because a job may take hours.
//
// Other messages never wait. The losses are counted in the cursors, and all else is derived from their changes.

// isolation keeps the suspects of one group apart. A group has none while there is nothing to keep.
type isolation struct {
	trials  map[state.Address]trial
	blame   map[state.Address]blame // for the last trial of each job or ordered partition, if that was lost
	waiting suspectLine

	unsuspected, lostOnce, lostAgain cohort // the trials, by their earlier losses
	round                            round  // of lostAgain
}

// trial is a lease whose end tells something about a message.
type trial struct {
	losses int64 // of its first message, before this delivery
	began  int64
	blamed bool // for its previous loss
}

// blame says how surely a message has caused the loss of its delivery.
type blame uint8

const (
	shared  blame = iota // another suspect may have
	likely               // only a message in its first delivery may have
	certain              // no other may have, or it was likely twice in a row
)

// cohort counts some of the trials.
type cohort struct {
	running  int
	planned  int   // by the claim that is about to be committed
	since    int64 // when it last ceased to be empty
	lastLoss int64
}

func (c *cohort) size() int { return c.running + c.planned }

// quietSince reports whether every trial that has run since a time was acked.
func (c *cohort) quietSince(at int64) bool { return c.running == 0 && c.lastLoss <= at }

// round is the turn of the suspects with a certain number of losses, which is at least 2.
type round struct {
	losses int64
	acked  int   // trials since it began, or since the last loss
	until  int64 // when other suspects stop waiting for it
}

// width returns how many trials may run at once. It grows more slowly for more losses, which make a crash likelier.
func (r *round) width() int {
	switch r.losses {
	case 2:
		return 1 + r.acked
	case 3:
		return 1 + r.acked/4
	}
	return 1 + r.acked/16
}

func (x *isolation) cohortOf(losses int64) *cohort {
	switch losses {
	case 0:
		return &x.unsuspected
	case 1:
		return &x.lostOnce
	}
	return &x.lostAgain
}

// maxDoublings keeps patience from overflowing.
const maxDoublings = 10

// fullPatience returns for how long a suspect is kept apart from others, given the length of its lease. It doubles with
// each loss, so that it outlasts every job in the end.
func fullPatience(losses, lease int64) int64 {
	return max(lease, state.Minute) << min(max(losses-1, 0), maxDoublings)
}

// patience is fullPatience for a lease that has not been extended. A queue without a delivery limit gets little,
// because its workers may let leases expire on purpose.
func patience(o *state.Options, losses, lease int64) int64 {
	if o.MaxDeliveries == 0 {
		return lease / 2
	}
	return fullPatience(losses, lease)
}

// extended notes that the worker of a trial is alive, and needs more time.
func (x *isolation) extended(t trial) {
	if t.losses > 1 {
		x.round.until = max(x.round.until, x.lostAgain.since+fullPatience(t.losses, 0))
	}
}

// heldUntil returns until when at the latest the running trials keep a suspect waiting, or 0.
func (x *isolation) heldUntil(losses, patience int64) int64 {
	switch running := x.lostAgain.size(); {
	case running > 0 && losses == x.round.losses && running < x.round.width():
		return 0
	case running > 0:
		return x.round.until
	case losses > 1 && x.lostOnce.size() > 0:
		return x.lostOnce.since + patience
	}
	return 0
}

// room returns how many suspects with some losses could begin now, but at most a number.
func (x *isolation) room(losses int64, most int) int {
	switch {
	case x.heldUntil(losses, state.Minute) != 0:
		return 0
	case losses == 1:
		return most
	case losses == x.round.losses:
		return min(x.round.width()-x.lostAgain.size(), most)
	}
	return 1
}

// join returns the cohort of a trial, in which the caller counts it. The first of a cohort sets its terms.
func (x *isolation) join(t trial, patience int64) *cohort {
	c := x.cohortOf(t.losses)
	if c.size() > 0 {
		return c
	}
	c.since = t.began
	if c == &x.lostAgain {
		if t.losses != x.round.losses {
			x.round = round{losses: t.losses}
		}
		x.round.until = t.began + patience
	}
	return c
}

// begin adds a trial, unless it has begun already.
func (x *isolation) begin(p state.Address, t trial, patience int64) {
	if _, begun := x.trials[p]; !begun {
		c := x.join(t, patience)
		c.running, c.planned = c.running+1, max(c.planned-1, 0)
		x.trials[p] = t
	}
}

// end removes a trial.
func (x *isolation) end(p state.Address) trial {
	t := x.trials[p]
	delete(x.trials, p)
	x.cohortOf(t.losses).running--
	return t
}

// acked ends a trial whose worker has survived it.
func (x *isolation) acked(p state.Address) {
	if x.end(p).losses == x.round.losses {
		x.round.acked++
	}
}

// lost ends a trial without an ack at a time. othersLeased says that the group has other leases, live or expired.
func (x *isolation) lost(p state.Address, at, patience int64, othersLeased bool) blame {
	t := x.end(p)
	defer x.noteLoss(t.losses, at)
	if t.losses > 1 {
		x.round.acked, x.round.until = 0, max(x.round.until, at+patience)
	}
	switch quiet := x.unsuspected.quietSince(t.began); {
	case !x.lostOnce.quietSince(t.began) || !x.lostAgain.quietSince(t.began):
		return shared
	case t.losses < 2 && !quiet: // so far it is no more suspect than any other
		return shared
	case t.losses < 2, t.blamed, quiet && !othersLeased:
		return certain
	}
	return likely
}

func (x *isolation) noteLoss(losses, at int64) {
	c := x.cohortOf(losses)
	c.lastLoss = max(c.lastLoss, at)
}

func (x *isolation) empty() bool {
	return len(x.trials)+len(x.blame)+len(x.waiting.places)+x.lostOnce.planned+x.lostAgain.planned == 0
}
