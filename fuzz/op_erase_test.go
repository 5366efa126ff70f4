package fuzz

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/erase"
	"queend/internal/state"
	"queend/test/residue"
)

// mErasure is an erasure that was not yet seen to be done (OS40 to OS42).
type mErasure struct {
	id       int64
	queue    string
	at       int64
	payloads []string
	lives    []*life
}

// erasureRounds is how many rounds of background work finish all erasures.
const erasureRounds = 12

// searchedPayloads bounds the searches of the files for one erasure, which are slow.
const searchedPayloads = 3

func (g *gen) erase() op {
	o := eraseOp{Queue: pick(g.Rand, g.queues...), DryRun: g.oneIn(6)}
	name := orText(pick(g.Rand, g.parts...), state.DefaultPartition)
	if g.oneIn(2) {
		o.Part = &name
	} else {
		o.Prefix = name[:g.IntN(len(name)+1)]
	}
	return o
}

// eraseOp begins an erasure, which later rounds of background work finish.
type eraseOp struct {
	Queue, Prefix string
	Part          *string
	DryRun        bool
}

func (o eraseOp) matches(partition string) bool {
	if o.Part != nil {
		return partition == *o.Part
	}
	return strings.HasPrefix(partition, o.Prefix)
}

func (o eraseOp) run(h *harness) error {
	if err := h.hangUpAll(); err != nil { // a waiting pop would race with the records of the removal
		return err
	}
	m, q := h.m, h.m.queues[o.Queue]
	got, err := h.b.Eraser.Erase(h.ctx, erase.Request{
		Tenant: state.DefaultTenant, Queue: o.Queue, Partition: o.Part, Prefix: o.Prefix, DryRun: o.DryRun,
	})
	if q == nil && !m.hasTimers(o.Queue) {
		return wantRefusal("erase", err, engine.CodeNotFound)
	}
	timers := those(m.timersOf(o.Queue, ""), func(k mKey) bool { return o.matches(m.timers[k].jobName().part) })
	letters := those(m.deadLetters, func(l *mDeadLetter) bool { return l.q == q && o.matches(l.part.name) })
	var parts, dropped []*mPart
	if q != nil {
		isErased := func(p *mPart) bool { return o.matches(p.name) }
		parts, dropped = those(q.order, isErased), those(q.dropped, isErased)
	}
	want := erase.Result{
		ID: got.ID, Partitions: int64(len(parts)), DeadLetters: int64(len(letters)), Timers: int64(len(timers)),
		Results: got.Results, // the model does not know when outcomes leave their outcome partitions
	}
	for _, p := range parts {
		want.Messages += int64(p.end() - p.start)
	}
	if err != nil || got != want {
		return fmt.Errorf("erase: %+v, want %+v (error: %w)", got, want, err)
	}
	if o.DryRun {
		return nil
	}
	x := &mErasure{id: got.ID, queue: o.Queue, at: m.timestamp()}
	for _, p := range slices.Concat(dropped, parts) {
		for _, msg := range p.msgs[p.first:] {
			x.payloads = append(x.payloads, msg.payload)
			for _, l := range msg.lives {
				x.add(l)
			}
		}
	}
	for _, k := range timers {
		x.payloads = append(x.payloads, m.timers[k].item.payload())
		delete(m.timers, k)
	}
	m.dropDeadLetters(letters)
	for _, p := range parts {
		m.erase(p)
	}
	h.erasures = append(h.erasures, x)
	return nil
}

func (m *model) erase(p *mPart) {
	m.discard(p, p.end(), true)
	for g, r := range p.cursors {
		if r.errors != nil {
			r = r.clone()
			r.errors = nil
			g.set(p, r, m.timestamp())
		}
	}
}

func (x *mErasure) add(l *life) {
	l.erasedAt = x.at
	x.lives = append(x.lives, l)
}

// followErasures follows a round of background work, and searches the files for each erasure that is done.
func (h *harness) followErasures() error {
	for ; len(h.erasures) > 0; h.erasures = h.erasures[1:] {
		h.objects = -1 // a scrub empties the cache
		x := h.erasures[0]
		if status, err := h.erasureStatus(x); err != nil || !status.Done {
			return err
		}
		for _, l := range x.lives {
			l.redact(x.at)
		}
		payloads := those(x.payloads, func(text string) bool { return !slices.Contains(h.m.replayed, text) })
		for _, text := range payloads[max(len(payloads)-searchedPayloads, 0):] {
			if files, err := residue.Find(h.dir(), text); err != nil || len(files) > 0 {
				return fmt.Errorf("OS42: %s is still in %v (error: %w)", text, files, err)
			}
		}
	}
	return nil
}

func (h *harness) erasureStatus(x *mErasure) (erase.Status, error) {
	return h.b.Eraser.Status(h.ctx, state.DefaultTenant, x.queue, x.id)
}

// finishErasures checks progress: they end by themselves, without any traffic.
func (h *harness) finishErasures(round func() error) error {
	for range erasureRounds {
		if len(h.erasures) == 0 {
			return nil
		}
		if err := round(); err != nil {
			return err
		}
	}
	if len(h.erasures) == 0 || h.isBeyondTheModel() { // where no command runs
		return nil
	}
	h.ctx = context.Background()
	status, err := h.erasureStatus(h.erasures[0])
	return fmt.Errorf("OS42: an erasure does not end: %+v (error: %w)", status, err)
}

// erase takes the jobs of one pool, or all.
func (r *jobRun) erase() {
	prefix := pick(r.Rand, "", "acme/", "acme/")
	r.log("erase %q", prefix)
	r.hangUp()
	got, err := r.h.b.Eraser.Erase(r.h.ctx, erase.Request{Tenant: state.DefaultTenant, Queue: jobQueue, Prefix: prefix})
	r.must(err)
	isErased := func(j *modelJob) bool { return strings.HasPrefix(cmp.Or(j.partition, j.pool), prefix) }
	stored := those(r.jobs, func(j *modelJob) bool { return isErased(j) && !j.removed })
	r.require(int(got.Messages) == len(stored), "OS40: %d jobs are erased, want %d", got.Messages, len(stored))
	x := &mErasure{id: got.ID, queue: jobQueue, at: r.now}
	for _, t := range r.tasks(func(t *task) bool { return isErased(t.modelJob) }) {
		x.add(t.life)
	}
	for _, j := range those(r.jobs, isErased) {
		r.remove(j, outcome.ByPurge, func(*task) bool { return false })
	}
	r.letters = slices.DeleteFunc(r.letters, func(l *jobLetter) bool { return isErased(l.modelJob) })
	timers := those(r.scheduled, isErased)
	slices.SortFunc(timers, func(a, b *modelJob) int { return cmp.Compare(a.timerKey, b.timerKey) })
	for _, j := range timers {
		if r.ordered {
			r.dropTimer(j)
		} else {
			r.cancelTimer(j)
		}
	}
	r.h.erasures = append(r.h.erasures, x)
}
