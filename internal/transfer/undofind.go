package transfer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/remote"
	"queend/internal/state"
)

// change is an audit entry of the queue, with the details that an undo needs.
type change struct {
	client.AuditEntry
	number  int64
	moment  time.Time // the last one before the change
	details struct {
		TimersCancelled int    // of a purge or a deletion
		Entry           int64  // the change that a restore undoes
		Finished        bool   // of a restore
		Prefix          string // of the partitions of an erasure
	}

	// What has followed a removal. The numbers are those of audit entries, or never.
	begun, finished int64     // its restore
	overtaken       int64     // the first removal during that restore, which may have taken copies
	deletedSince    bool      // the queue has been deleted
	erasures        []*change // their data must not come back
}

const never = math.MaxInt64

func changeOf(entry *client.AuditEntry) (c change, err error) {
	c.AuditEntry, c.begun, c.finished, c.overtaken = *entry, never, never, never
	if c.number, err = strconv.ParseInt(entry.ID, 10, 64); err != nil {
		return c, err
	}
	c.moment = entry.Time.Time()
	return c, json.Unmarshal(entry.Details, &c.details)
}

func (c *change) deletes() bool { return c.Action == "queue.delete" }

func (c *change) removes() bool { return c.deletes() || c.Action == "queue.purge" }

// mayCancelTimers is also true for a request that has failed, whose entry lacks the count.
func (c *change) mayCancelTimers() bool { return c.details.TimersCancelled > 0 || c.Uncertain }

func (c *change) String() string {
	what := "purge"
	if c.deletes() {
		what = "deletion"
	}
	return fmt.Sprintf("the %s at %s (audit entry %d)", what, c.Time, c.number)
}

// erases reports whether an erasure covers a partition.
func (c *change) erases(partition string, parallel bool) bool {
	partition = cmp.Or(partition, state.DefaultPartition)
	erased := wire.OrZero(c.Partition)
	if erased == "" {
		return strings.HasPrefix(partition, c.details.Prefix)
	}
	inPool := parallel && state.InPoolNamed(partition, erased)
	return partition == erased || inPool
}

// trailActions are the actions in a trail.
var trailActions = []string{"queue.purge", "queue.delete", "queue.erase", "queue.restore"}

// trail is the removals of a queue and their restores, the oldest first.
type trail []change

// readTrail reads the part of it that this command has not read yet.
func (u *undo) readTrail(query client.AuditQuery) (found trail, err error) {
	for known := u.lastRead; ; {
		page, err := remote.Request(u.Remote, u.Audit, query)
		if err != nil {
			return nil, err
		}
		for i := range page.Entries {
			entry := &page.Entries[i]
			number, err := strconv.ParseInt(entry.ID, 10, 64)
			if err == nil && number <= known {
				page.NextAfter = nil
				break
			}
			u.lastRead = max(u.lastRead, number)
			if wire.OrZero(entry.Queue) != u.queue || !slices.Contains(trailActions, entry.Action) {
				continue
			}
			c, err := changeOf(entry)
			if err != nil {
				return nil, fmt.Errorf("audit entry %s: %w", entry.ID, err)
			}
			found = append(found, c)
		}
		if page.NextAfter == nil {
			slices.Reverse(found)
			return found, nil
		}
		query.After = *page.NextAfter
	}
}

// checkTrail fails if the queue has been deleted or erased since the last look, because the plan would then bring back
// the wrong messages. It asks for all queues, or the broker would search the whole trail.
func (u *undo) checkTrail() error {
	news, err := u.readTrail(client.AuditQuery{Limit: 50})
	for i := range news {
		switch c := &news[i]; {
		case c.Action == "queue.erase" && u.importing:
			return fmt.Errorf("an erasure (audit entry %d) came while this command ran, "+
				"and may have missed the last restored data; repeat that erasure first", c.number)
		case c.Action == "queue.erase":
			return fmt.Errorf("an erasure (audit entry %d) came while this command ran; repeat the command", c.number)
		case c.deletes():
			err = fmt.Errorf("%s came while this command ran; -before undoes that too", c)
		}
	}
	return err
}

// removals returns the purges and deletions, each with what has followed it.
func (t trail) removals() (all []*change) {
	for i := range t {
		for _, earlier := range all {
			earlier.noteLater(&t[i])
		}
		if t[i].removes() {
			all = append(all, &t[i])
		}
	}
	return all
}

func (c *change) noteLater(later *change) {
	switch {
	case later.Action == "queue.erase":
		c.erasures = append(c.erasures, later)
	case later.removes():
		c.deletedSince = c.deletedSince || later.deletes()
		if c.begun != never && !c.isUndone() {
			c.overtaken = min(c.overtaken, later.number)
		}
	case later.details.Entry != c.number:
	case later.details.Finished:
		c.finished = min(c.finished, later.number)
	default:
		c.begun = min(c.begun, later.number)
	}
}

// isUndone reports whether a restore of the change has finished.
func (c *change) isUndone() bool { return c.finished != never }

// bearsOn reports whether the undoing of a later change needs to know what this one has removed.
func (c *change) bearsOn(later *change) bool {
	unfinishedThen := c.number < later.number && later.number < c.finished
	hadGroups := c.deletes() && c.begun != never
	hadCopies := c.overtaken <= later.number
	if !unfinishedThen {
		return false
	}
	return hadGroups || hadCopies
}

// choose returns the removals that the flags select, the oldest first. It fails if there are none.
func (u *undo) choose(removals []*change) (chosen []*change, err error) {
	var last *change
	for _, c := range removals {
		last = c
		isRecent := u.entry == 0 && !c.moment.Before(u.before)
		switch {
		case isRecent, c.number == int64(u.entry):
			chosen = append(chosen, c)
		case len(chosen) > 0 && c.deletes() && !c.isUndone() && !chosen[0].isUndone():
			// The queue lacks its groups, so nothing could be marked as completed.
			return nil, fmt.Errorf("%s came later; undo both with -before %s", c, chosen[0].Time)
		}
	}
	switch {
	case len(chosen) > 0:
		return chosen, nil
	case last == nil:
		return nil, fmt.Errorf("the audit trail has no purge or deletion of queue %q%s", u.queue, withoutEntry)
	case u.entry > 0:
		return nil, fmt.Errorf("audit entry %d is no purge or deletion of queue %q; the last is %s",
			u.entry, u.queue, last)
	}
	return nil, fmt.Errorf("the audit trail has no purge or deletion of queue %q since %s; the last is %s%s",
		u.queue, command.FormatTime(u.before), last, withoutEntry)
}

const withoutEntry = ". A change has no entry if the broker stopped before it answered; " +
	"undo that with queend restore -to TIME, a second broker, export, and import -purged or -deleted"
