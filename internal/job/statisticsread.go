package job

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/queue/header"
	"queend/internal/state"
	"queend/segment"
)

// Nothing is counted for the statistics while jobs run. A request reads the outcome partitions of a group backwards,
// and then the message of each end, which has its name and the time of its push. It holds the lock only to make views.

// What the statistics may spend. Reading stops at whichever limit comes first.
const (
	maxEnds         = 20_000
	maxEntryBytes   = 32 << 20
	maxMessageBytes = 64 << 20
	readsPerHold    = 256

	readCost  = 256      // what each message counts besides its texts
	blockCost = 32 << 10 // and what it counts at most for those that lie between it and the one before
	endMemory = 512      // of an end, with its name and what sums it up

	maxNameBytes = 200
)

// end is the end of a job, or of an attempt. Its times are steady.
type end struct {
	kind                  outcome.Kind
	at                    state.Address
	attempt               int64
	started, time, stored int64

	isRead bool // its message has given it these:
	name   string
	pushed int64
}

// wait returns the time from the push to the start of a first attempt.
func (x *end) wait() (_ int64, known bool) {
	isAttempt := slices.Contains([]outcome.Kind{outcome.Completed, outcome.Failed, outcome.Lost}, x.kind)
	return x.started - x.pushed, isAttempt && x.attempt == 1 && x.isRead && x.started >= x.pushed
}

// run returns how long an attempt has taken that its worker has ended.
func (x *end) run() (_ int64, known bool) {
	isAcked := x.kind == outcome.Completed || x.kind == outcome.Failed
	return x.time - x.started, isAcked && x.started != 0
}

// ends are the newest ones of a group, the last to be stored first.
type ends struct {
	all   []end
	since int64 // they are all that were stored after this time; 0 if none is left out
}

// countedKinds are the kinds of entries that the statistics have.
var countedKinds = []outcome.Kind{
	outcome.Completed, outcome.Filed, outcome.Dropped, outcome.Expired, outcome.Cancelled, outcome.Failed, outcome.Lost,
}

// feed reads one outcome partition backwards.
type feed struct {
	partition queend.PartitionID
	group     queend.GroupID
	unread    state.OffsetRange
	spans     []span // the newest last
}

// span is the same end for a number of consecutive messages. That is 0 for an entry that does not count.
type span struct {
	end
	length queend.Offset
}

func (f *feed) newest() *span { return &f.spans[len(f.spans)-1] }

// feedsOf returns the feeds with the ends of a group. The caller holds the lock.
func (r *reader) feedsOf(g *state.Group) (all []*feed) {
	for _, owner := range [...]*state.Group{g, outcome.AllGroups(g.Queue)} {
		for _, p := range outcome.Partitions(r.State, owner, countedKinds) {
			retained := state.OffsetRange{From: p.Start, End: p.End}
			all = append(all, &feed{partition: p.ID, group: owner.ID, unread: retained})
		}
	}
	return all
}

// refill reads the next entries of a feed, and returns what that has cost. It finds none at the end.
func (r *reader) refill(f *feed) (cost int64, err error) {
	var some []state.Address
	for off := max(f.unread.From, f.unread.End-readsPerHold); off < f.unread.End; off++ {
		some = append(some, state.Address{Partition: f.partition, Offset: off})
	}
	f.unread.End -= queend.Offset(len(some))
	err = r.visit(some, func(_ int, m *segment.Message) bool {
		cost += costOf(m)
		entry, err := outcome.Decode(m)
		r.Err = cmp.Or(r.Err, err)
		f.add(&entry)
		return true
	})
	return cost, cmp.Or(err, r.Err)
}

func (f *feed) add(entry *outcome.Entry) {
	x := end{
		kind: entry.Kind, at: entry.At, attempt: entry.Attempts, started: entry.Started, time: entry.Time,
		stored: entry.StoredAt,
	}
	counts := slices.Contains(countedKinds, entry.Kind) && entry.Group == f.group && entry.Time != outcome.Implied
	switch {
	case !counts || entry.RepeatsRange():
		f.spans = append(f.spans, span{x, 0})
	case entry.End == 0:
		f.spans = append(f.spans, span{x, 1})
	default:
		for part := range entry.Ranges() {
			x.at.Offset = part.From
			f.spans = append(f.spans, span{x, part.End - part.From})
		}
	}
}

// newestEnds merges feeds.
func (r *reader) newestEnds(feeds []*feed) (*ends, error) {
	found, spent := &ends{}, int64(0)
	for _, f := range feeds {
		cost, err := r.refill(f)
		if err != nil {
			return nil, err
		}
		spent += cost
	}
	for {
		feeds = slices.DeleteFunc(feeds, func(f *feed) bool { return len(f.spans) == 0 })
		if len(feeds) == 0 {
			break
		}
		f := slices.MaxFunc(feeds, func(a, b *feed) int { return cmp.Compare(a.newest().stored, b.newest().stored) })
		next := *f.newest()
		f.spans = f.spans[:len(f.spans)-1]
		isLastRead := len(f.spans) == 0 && f.unread.From < f.unread.End
		isSpent := isLastRead && spent >= maxEntryBytes
		if !found.add(next) || isSpent {
			found.since = next.stored
			break
		}
		if isLastRead {
			cost, err := r.refill(f)
			if err != nil {
				return nil, err
			}
			spent += cost
		}
	}
	return found, r.charge(int64(len(found.all)) * endMemory)
}

// add adds the ends of a span, and reports whether there was room for all.
func (found *ends) add(s span) bool {
	for ; s.length > 0 && len(found.all) < maxEnds; s.length-- {
		x := s.end
		x.at.Offset += s.length - 1
		found.all = append(found.all, x)
	}
	return s.length == 0
}

// addNames reads the messages of ends, and drops the ends that it has no budget for. Its batches begin small, so that
// some are left even if the messages are huge.
func (r *reader) addNames(found *ends) error {
	spent := int64(0)
	for done := 0; done < len(found.all); {
		batch := found.all[done:min(done+min(done+1, readsPerHold), len(found.all))]
		newest := batch[0].stored
		slices.SortFunc(batch, func(a, b end) int { return a.at.Compare(b.at) })
		some := make([]state.Address, len(batch))
		for i := range batch {
			some[i] = batch[i].at
		}
		err := r.visit(some, func(i int, m *segment.Message) bool {
			batch[i].isRead, batch[i].name, batch[i].pushed = true, nameOf(m.Headers), m.Time
			skipped := int64(blockCost)
			if i > 0 && some[i-1].Partition == some[i].Partition {
				skipped = min(skipped, costOf(m)*int64(max(some[i].Offset-some[i-1].Offset-1, 0)))
			}
			spent += costOf(m) + skipped
			return spent <= maxMessageBytes
		})
		if err != nil {
			return err
		}
		if spent > maxMessageBytes {
			found.all, found.since = found.all[:done], newest
			return nil
		}
		done += len(batch)
	}
	return nil
}

func nameOf(headers []byte) string { return delivery.Shorten(header.JobName(headers), maxNameBytes) }

func costOf(m *segment.Message) int64 { return int64(readCost + len(m.Payload) + len(m.Headers)) }
