package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/engine"
	"queend/internal/state"
)

// Objects vanish without the broker's doing, most often under a lifecycle rule. A check therefore compares listings
// with all that a restore of the present needs (OS39). A new base mends what the broker still has.

// The time between two checks is long enough for their requests to cost little, also in a large bucket.
const (
	checkEvery       = 15 * state.Minute
	recheckEvery     = state.Minute // while objects with offloaded messages are absent
	pausePerListed   = 30 * state.Second / 1000
	parallelHeaders  = 16
	namedLackingKeys = 3
)

// findings is what the last check has found, less what has been mended since.
type findings struct {
	dueAt   int64 // of the next check, by Config.Now; 0 before the first
	base    error // why the newest base and its log cannot be restored
	objects error // which offloaded messages are not in the bucket
	rivals  error // why a restore would not choose this timeline
}

// CheckSoon makes the next check due.
func (svc *Shipper) CheckSoon() { svc.checkWanted.Store(true) }

// check needs the newest base to be known.
func (svc *Shipper) check(ctx context.Context, p position) error {
	defer svc.checkWanted.Store(false)
	j := &svc.base
	j.found.dueAt = 0 // until it has succeeded
	c := checker{Shipper: svc, ctx: ctx, at: p}
	if err := c.mendOwner(); err != nil {
		return err
	}
	found := j.found
	var err error
	if j.continues(p) { // otherwise a base is due anyway
		if found.base, err = c.checkBase(&j.newest); err != nil {
			return err
		}
		if found.base != nil { // it is mended even if the rest fails, or takes too long for a stop
			svc.noteFindings(found)
		}
	}
	if found.objects, err = c.checkObjects(); err != nil {
		return err
	}
	if found.rivals, err = c.checkRivals(); err != nil {
		return err
	}
	pause := checkEvery
	if found.objects != nil {
		pause = recheckEvery
	}
	found.dueAt = svc.engine.Config.Now() + max(pause, int64(c.listed)*pausePerListed)
	svc.noteFindings(found)
	return nil
}

func (svc *Shipper) noteFindings(found findings) {
	isReported := found.base != nil && errors.Is(found.base, svc.base.found.base)
	svc.base.found = found
	svc.update(func(p *progress) {
		p.hasRivals, p.baseFails = found.rivals != nil, found.base != nil
		p.unmendable = cmp.Or(found.objects, found.rivals)
	})
	if !isReported {
		svc.engine.Tasks.Report(engine.TaskBackupCheck, cmp.Or(found.base, found.objects, found.rivals))
	}
}

// checker is one check. Its methods return a finding, and an error if the bucket fails.
type checker struct {
	*Shipper
	ctx    context.Context
	at     position
	listed int // objects so far
}

// mendOwner writes the OWNER again if it is lost. It is the oldest object, so a rule that expires them takes it first.
func (c *checker) mendOwner() error {
	if _, err := c.at.Owner(c.ctx); !errors.Is(err, timeline.ErrDamaged) {
		return err
	}
	var r row
	var err error
	c.engine.LockedFor(engine.TaskBackupBase, func() { r, err = c.readRow() })
	if err != nil || r.Timeline != c.at.ID {
		return err
	}
	owner, err := c.describeOwner(c.ctx, r)
	if err != nil {
		return err
	}
	c.reportLoss("the OWNER")
	return c.at.Reclaim(c.ctx, owner)
}

// reportLoss reports something that is mended without a base. The report lasts until the end of the next check.
func (svc *Shipper) reportLoss(what string) {
	svc.engine.Tasks.Report(engine.TaskBackupCheck, fmt.Errorf("the bucket has lost %s; %s", what, noLifecycleRule))
}

const noLifecycleRule = "no lifecycle rule may expire or archive its objects"

func (c *checker) checkBase(base *timeline.Base) (finding, err error) {
	if finding, err = c.checkLog(base); err != nil {
		return nil, err
	}
	if finding != nil {
		return lacks(finding), c.interruptLog(finding)
	}
	absent := base.Parts()
	err = c.at.ReadableParts(c.ctx, func(p timeline.Part, _ uint64) {
		c.listed++
		delete(absent, p)
	})
	if err != nil || len(absent) == 0 {
		return nil, err
	}
	some := slices.Sorted(maps.Keys(absent))[:min(len(absent), namedLackingKeys)]
	finding = fmt.Errorf("base %d lacks %d of its parts, such as %v", base.Number, len(absent), some)
	return lacks(finding), nil
}

func lacks(what error) error {
	return fmt.Errorf("the backup cannot be restored until a new base is complete: %w; %s", what, noLifecycleRule)
}

// interruptLog notes a gap, unless the log has been deleted by the winner of a fork.
func (c *checker) interruptLog(why error) error {
	if p, err := c.shipNow(c.ctx, true); err != nil || p.ID != c.at.ID {
		return err
	}
	return c.withLogJob(c.ctx, func() error { return c.noteGap(why) })
}

// checkLog follows the log from a base to the position, as a restore does.
func (c *checker) checkLog(base *timeline.Base) (finding, err error) {
	var logs []timeline.LogEntry
	err = c.at.Logs(c.ctx, base.Log, func(e timeline.LogEntry) bool {
		if e.Key <= c.at.lastKey {
			logs = append(logs, e)
		}
		return e.Key < c.at.lastKey
	})
	c.listed += len(logs)
	if err != nil {
		return nil, err
	}
	ends, err := c.endsOf(logs)
	if err != nil {
		return nil, err
	}
	c.ends.forgetBefore(base.Log)
	next, last := base.Log, base.LSN
	for i, e := range logs {
		isPassed := e.Key < next // it was left by a writer that has lost a race
		isInBase := i+1 < len(logs) && logs[i+1].Key <= last+1
		switch {
		case isPassed, ends[i] == 0 && isInBase:
		case e.Key > last+1:
			return errLogLacks(last + 1), nil
		case ends[i] == 0:
			return fmt.Errorf("the log object with record %d is damaged or archived", e.Key), nil
		default:
			next, last = ends[i]+1, max(last, ends[i])
		}
	}
	if last+1 < c.at.nextKey {
		return errLogLacks(last + 1), nil
	}
	return nil, nil
}

func errLogLacks(lsn queend.LSN) error {
	return fmt.Errorf("the log object with record %d is missing", lsn)
}

// endsOf returns the last record of each object, or 0 if that cannot be read. A listing does not show it, so the header
// of an object that this broker has not written is read once.
func (c *checker) endsOf(logs []timeline.LogEntry) ([]queend.LSN, error) {
	ends := make([]queend.LSN, len(logs))
	group, ctx := errgroup.WithContext(c.ctx)
	group.SetLimit(parallelHeaders)
	if c.engine.Config.Manual {
		group.SetLimit(1) // keeps the order of the calls
	}
	for i, e := range logs {
		known, isKnown := c.ends.get(c.at.ID, e.Key)
		switch {
		case e.Archived:
		case isKnown && known.size == e.Size:
			ends[i] = known.last
		case !isKnown:
			group.Go(func() error {
				h, err := c.at.ReadHeader(ctx, e.Key)
				if errors.Is(err, timeline.ErrDamaged) {
					return nil
				}
				if err == nil {
					ends[i] = h.Last
					c.ends.put(c.at.ID, e.Key, logEnd{h.Last, e.Size})
				}
				return err
			})
		}
	}
	return ends, group.Wait()
}

func (c *checker) checkObjects() (finding, err error) {
	needed, absent, err := c.store.Objects.FindLost(c.ctx)
	c.listed += needed
	if err != nil || absent == 0 {
		return nil, err
	}
	objects := "objects"
	if absent == 1 {
		objects = "object"
	}
	return fmt.Errorf("the bucket has lost or archived %d %s with offloaded messages, "+
		"of which the broker has no copy; until those are back or purged, "+
		"only QUEEN_OBJECT_RESTORE and a restore with -take-over work, and they give all other messages",
		absent, objects), nil
}

func (c *checker) checkRivals() (finding, err error) {
	if c.FindRivals == nil {
		return nil, nil
	}
	rivals, err := c.FindRivals(c.ctx, c.at.Timeline)
	if err != nil || len(rivals) == 0 {
		return nil, err
	}
	return fmt.Errorf("QUEEN_OBJECT_RESTORE would not restore this broker, which does not continue timeline %s; "+
		`if that has the writes you want, restore it; otherwise stop its broker, and run "queend bucket new-timeline"`,
		rivals[len(rivals)-1]), nil
}
