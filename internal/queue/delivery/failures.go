package delivery

import (
	"strings"

	"queend"
	"queend/internal/state"
)

// Failure is the last failed ack of a group on a partition that led to a retry. It is not logged, so
// a restart forgets it. Only the text is also in the cursor (see state.WorkerErrors).
type Failure struct {
	Offset queend.Offset
	Text   string // the ack's error, shortened
	Count  int64  // failures in a row of the message at Offset
	Caller Caller // who held the lease
	Hasty  bool   // the message is retried without a delay
}

// Exhausted counts messages that have used up their retries.
type Exhausted struct {
	Messages int64 // how many; the count restarts after ExhaustedMemory without one
	Last     int64 // when the last of them used up its retries
}

// ExhaustedMemory is for how long a message that has used up its retries is worth mentioning.
const ExhaustedMemory = state.Hour

type failureKey struct {
	partition queend.PartitionID
	group     queend.GroupID
}

// MaxFailureText is how many bytes of an error text a Failure has.
const MaxFailureText = 256

// NoteFailure records that the message at off has failed. It must be called before the ack is
// applied, while the cursor still has its lease and its previous retry count.
func (d *Dispatcher) NoteFailure(p *state.Partition, g *state.Group, off queend.Offset, text string, delayed bool) {
	f, cur := d.failures.use(failureKey{p.ID, g.ID}), p.Cursors.Find(g.ID)
	if f.Offset != off || cur.InflightOrZero().Retry == 0 {
		f.Count = 0
	}
	*f = Failure{Offset: off, Text: Shorten(text, MaxFailureText), Count: f.Count + 1, Hasty: !delayed}
	if cur.HasLease() {
		f.Caller = d.Holder(cur)
	} else if job := cur.Jobs().At(off); job != nil {
		f.Count, f.Caller = int64(job.Failures)+1, d.HolderOf(job.Lease, job.Worker.String())
	}
}

// NoteExhausted records that n messages of a partition have used up their retries.
func (d *Dispatcher) NoteExhausted(p *state.Partition, g *state.Group, n, now int64) {
	if f := d.LastFailure(p, g); f == nil || !f.Hasty {
		return
	}
	x := &Of(g).Hasty
	if now-x.Last >= ExhaustedMemory {
		x.Messages = 0
	}
	x.Messages, x.Last = x.Messages+n, now
}

// Shorten cuts a text after n bytes. It returns a copy, which does not keep a long text in memory.
func Shorten(text string, n int) string {
	if len(text) <= n {
		return strings.Clone(text)
	}
	return strings.ToValidUTF8(text[:n], "") + "…"
}

// LastFailure returns the last failure of a group on a partition, or nil if none is remembered.
// The cursor may have passed the message since.
func (d *Dispatcher) LastFailure(p *state.Partition, g *state.Group) *Failure {
	return d.failures.get(failureKey{p.ID, g.ID})
}
