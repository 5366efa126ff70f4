package fuzz

import (
	"bytes"
	"cmp"
	"slices"

	"queend"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// jobDelivery is what a worker keeps of a job. Its ids may be zero.
type jobDelivery struct {
	*task
	under, handle queend.ID
	byReceive     bool
}

func (r *jobRun) pop() {
	g := pick(r.Rand, r.groups...)
	req := consume.PopRequest{Batch: pick(r.Rand, 1, 1, 2, 3, 5, 10), LeaseSeconds: r.number(2, 10, 60, 7200)}
	switch n := r.IntN(12); {
	case r.ordered: // one message at a time has a state of its own there too
		req.PerPartition, req.Partitions = 1, req.Batch
	case n < 1:
		req.AutoAck = true
	case n < 3 && len(r.jobs) > 0:
		req.Pinned, req.Partition = true, pick(r.Rand, r.jobs...).pinnedName()
	case n < 5:
		req.PerPartition, req.Partitions = 1+r.IntN(2), r.IntN(4)
	case n < 6:
		r.popAndHangUp(g, req)
		return
	case n < 9 && r.receives && g.name == state.QueueMode:
		req.Receive = &consume.Receive{}
	case n == 11 && !g.filtered && !r.onlyWorkers:
		req.Discovery, req.Namespace = true, jobQueue
	}
	r.popWith(g, req)
}

// popAndHangUp undoes a claim, as the broker does when it cannot send the response.
func (r *jobRun) popAndHangUp(g *jobGroup, req consume.PopRequest) {
	res, got := r.sendPop(g, &req)
	for _, t := range got {
		t.givenBack = true
	}
	r.log("  given back")
	r.h.b.Consumer.GiveBack(r.h.ctx, res)
}

// sendPop checks that each job of the response was ready.
func (r *jobRun) sendPop(g *jobGroup, req *consume.PopRequest) (res *consume.PopResult, got []*task) {
	req.Tenant, req.Queue, req.Group, req.Mode = state.DefaultTenant, jobQueue, r.sentName(g), "all"
	req.AsWorker = r.onlyWorkers
	if g.filtered {
		req.Where = "data.matches = true"
	}
	if r.ordered && r.receives && g.name == state.QueueMode { // an ordered partition counts receives on their own
		req.Receive = &consume.Receive{}
	}
	r.log("pop %s: batch %d, perPartition %d, partitions %d, pinned %q, %d s, autoAck %t, receive %t, discovery %t, %s",
		g.name, req.Batch, req.PerPartition, req.Partitions, req.Partition, req.LeaseSeconds, req.AutoAck,
		req.Receive != nil, req.Discovery, req.Where)
	res, err := r.h.b.Consumer.Pop(r.h.ctx, *req)
	r.must(err)
	r.require(res.Group == g.name, "J12: the pop was one of %s", res.Group)
	r.hasHeir = g.name == heirName
	r.verifyLetters()
	for _, m := range res.Messages {
		t := r.find(g.name, m.Partition, m.Offset)
		r.log("  %v, attempt %d, lease %v", t.modelJob, m.Attempt, res.LeaseID)
		r.require(string(m.TxnID) == t.id && bytes.Equal(m.Payload, t.payload()), "%v is %s: %s", t, m.TxnID, m.Payload)
		r.require(r.offered(t, req) && !slices.Contains(got, t), "P2: %v is not deliverable", t)
		overtakes := r.behind(t, func(x *task) bool { return r.owed(x) && !slices.Contains(got, x) })
		r.require(!overtakes || t.givenBack, "P11: %v overtakes", t)
		r.require(int64(m.Attempt) == t.deliveries+1, "P2: %v has the attempt %d", t, m.Attempt)
		r.partitions[t.partition] = m.PartitionUUID
		got = append(got, t)
	}
	return res, got
}

func (r *jobRun) offered(t *task, req *consume.PopRequest) bool {
	elsewhere := req.Pinned && t.pinnedName() != req.Partition
	return r.ready(t) && !t.group.paused && !elsewhere
}

// deliverable returns the jobs that nothing but the isolation of suspects may keep from a pop (P3).
func (r *jobRun) deliverable(g *jobGroup, req *consume.PopRequest) []*task {
	return those(g.tasks, func(t *task) bool {
		hasPlace := req.AutoAck || r.places(t) > 0
		mayBlock := func(x *task) bool { return r.owed(x) || x.open() }
		return r.offered(t, req) && hasPlace && !r.behind(t, mayBlock)
	})
}

// popWith sends a pop, and checks both what it takes and what it leaves.
func (r *jobRun) popWith(g *jobGroup, req consume.PopRequest) (handed []jobDelivery) {
	mustFill := r.mustFill(g)
	res, got := r.sendPop(g, &req)
	var before []task
	for i, t := range got {
		r.require(req.AutoAck || r.places(t) > 0, "P7: %v exceeds the concurrency", t)
		before = append(before, *t)
		r.deliver(t, &req, res.LeaseID)
		handed = append(handed, jobDelivery{t, res.LeaseID, res.Messages[i].JobHandle, req.Receive != nil})
	}
	r.handed = append(r.handed, handed...)
	left := r.deliverable(g, &req)
	if len(got) == 0 {
		r.verifyEmptyPop(left)
		r.park(g, req)
	} else if !r.ordered {
		r.verifyChoice(&req, before, slices.DeleteFunc(left, r.suspect), mustFill)
	}
	return handed
}

// mustFill reports whether a pop must take as many jobs as it can. It divides its batch among the pools before it has
// read their jobs, so one that the group then does not get may leave a gap.
func (m *jobModel) mustFill(g *jobGroup) bool {
	forOthers := slices.ContainsFunc(m.jobs, func(j *modelJob) bool { return j.only != nil && j.only != g })
	withheld := slices.ContainsFunc(g.tasks, func(t *task) bool { return m.doomed(t) || m.suspect(t) })
	return m.delayed == 0 && !forOthers && !withheld
}

func (m *jobModel) deliver(t *task, req *consume.PopRequest, lease queend.ID) {
	t.done, t.lease, t.until, t.received = req.AutoAck, lease, m.now+req.LeaseSeconds*second, req.Receive != nil
	t.claimed = m.now
	t.until = outlast(t.until, m.runLimit(t))
	t.deliveries++
	t.life.start(t.deliveries, m.now)
	if req.AutoAck {
		t.life.complete(m.now, "")
	}
	exempt := req.Pinned || t.received
	t.counted = m.maxDeliveries > 0 || !exempt
	if t.counted {
		t.losses++
	}
}

// verifyEmptyPop checks progress (P3). A suspect may wait only for another that this pop could not take.
func (r *jobRun) verifyEmptyPop(deliverable []*task) {
	for _, t := range deliverable {
		isolated := r.suspect(t) && slices.ContainsFunc(t.group.tasks, func(other *task) bool {
			competes := r.running(other) || other.until <= r.now
			return r.suspect(other) && competes && !slices.Contains(deliverable, other)
		})
		r.require(isolated, "P3: the pop is empty, but %v is deliverable", t)
	}
}

// verifyChoice checks P4 and P5, given the earlier states of a pop's jobs and the deliverable ones that it has left.
func (r *jobRun) verifyChoice(req *consume.PopRequest, got []task, left []*task, mustFill bool) {
	most, mostOfOne := req.Batch, cmp.Or(req.PerPartition, req.Batch)
	if req.PerPartition > 0 && req.Partitions > 0 {
		most, mostOfOne = min(req.Batch, req.Partitions), req.Batch
	}
	r.require(len(got) <= most, "P5: the pop has %d jobs", len(got))
	beside := func(t *task) []task { return those(got, func(x task) bool { return x.partition == t.partition }) }
	for i := range got {
		r.require(len(beside(&got[i])) <= mostOfOne, "P5: too many jobs are from %s", got[i].partition)
	}
	for _, t := range left {
		r.verifyOrder(beside(t), t)
		if len(beside(t)) == mostOfOne || r.readsLittle() {
			continue
		}
		r.require(len(got) == most || !mustFill, "P5: the pop has room for %v", t)
		for i := range got {
			lower := got[i].priority < t.priority
			outranked := lower && r.hasOnePriority(t.partition) && r.hasOnePriority(got[i].partition)
			r.require(!outranked, "P4: %v goes before the more urgent %v", &got[i], t)
		}
	}
}

// readsLittle reports whether a pop may end early, because its response is full or the bucket has the rest.
func (r *jobRun) readsLittle() bool { return r.h.PopMaxBytes > 0 || r.h.Offloads }

// hasOnePriority is false only for a partition that was filled while the queue was ordered.
func (m *jobModel) hasOnePriority(partition string) bool {
	all := those(m.jobs, func(j *modelJob) bool { return j.partition == partition })
	return !slices.ContainsFunc(all, func(j *modelJob) bool { return j.priority != all[0].priority })
}

// verifyOrder checks that the jobs which a pop took from one pool and priority had their turn before one that it left.
func (r *jobRun) verifyOrder(got []task, left *task) {
	isNew := left.deliveries == 0
	alike := those(got, func(t task) bool { return (t.deliveries == 0) == isNew })
	for i := range alike {
		switch t := &alike[i]; {
		case isNew:
			r.require(t.offset < left.offset, "P4: %v starts before %v", t, left)
		case t.losses == 0 && !r.switches: // an ordered partition does not remember since when a retry is due
			r.require(t.until <= left.until, "P4: %v is retried before %v", t, left)
		}
	}
	r.require(len(alike) >= len(got)/2 || r.readsLittle(), "P4: jobs like %v get less than half", left)
}
