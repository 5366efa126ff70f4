package mux

import (
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/membudget"
)

// batchTime bounds the work before a commit, for which the writes of other connections wait too.
const batchTime = time.Millisecond

// batch serves calls on the goroutine that reads them, and commits once for all. That takes half the CPU time of a
// goroutine for each call, and wakes no other thread. A call that would have to wait changes nothing, and is left to
// its goroutine.
//
// A member of a cluster has no batches, because only a goroutine can take a call to the next leader.
type batch struct {
	server  *httpx.Server
	out     *writer
	memory  *membudget.Share // is charged for frames
	request httpx.Request    // the one being served

	broker  *broker.Broker
	commit  *broker.CommitBatch // nil between batches
	began   int64
	frames  []byte
	pending []pending

	watchdog  *time.Timer // responds if the commit hangs
	responded sync.WaitGroup
}

// pending describes a response until it is durable, with enough detail to replace it by an error.
type pending struct {
	httpx.Timing
	id   int
	undo func()
}

// try serves a call unless it needs a goroutine, and reports whether it has.
func (b *batch) try(call *call) (served bool) {
	began := b.server.Now()
	if b.commit != nil && (began-b.began > batchTime.Microseconds() || len(b.frames) >= bufferBytes) {
		b.end()
	}
	r, response := &b.request, &call.Ctx.Response
	call.Prepare(r, b.server)
	if r.FindRoute() != nil || !r.FitsBatch() || !b.join(began) {
		return false
	}
	r.Broker, r.Batch, r.Memory = b.broker, b.commit, b.memory
	r.ServeCarried(nil)
	if !r.MustWait {
		r.Finish()
		b.frames = appendLast(b.frames, call.id, &response.Header, response.Body())
		b.pending = append(b.pending, pending{r.Timing(began), call.id, call.Undo})
	}
	r.KeepResponse(len(b.frames))
	call.reset()
	return !r.MustWait
}

// join begins a batch unless one is open. It returns false on a member of a cluster.
func (b *batch) join(now int64) bool {
	if b.commit == nil {
		if b.broker = b.server.Broker.Load(); b.broker == nil {
			return false
		}
		b.commit, b.began = b.broker.BeginCommitBatch(), now
	}
	return true
}

// end commits the batch, if one is open, and sends its responses. The reader must call it before it waits for anything,
// because an open batch holds up all commits.
func (b *batch) end() {
	commit := b.commit
	if commit == nil {
		return
	}
	b.commit = nil
	b.responded.Add(1)
	limit := min(b.server.PushTimeout, b.server.StatementTimeout)
	if b.watchdog == nil {
		b.watchdog = time.AfterFunc(limit, func() { b.respond(engine.ErrDeadline) })
	} else {
		b.watchdog.Reset(limit)
	}
	if err := commit.End(); b.watchdog.Stop() { // a sync cannot be interrupted
		b.respond(err)
	}
	b.responded.Wait()
}

// respond sends the responses, or if the commit has failed, the error for each.
func (b *batch) respond(err error) {
	defer b.responded.Done()
	if err != nil {
		b.fail(err)
	}
	var undo []func()
	now := b.server.Now()
	for i := range b.pending {
		a := &b.pending[i]
		b.server.ObserveAt(&a.Timing, now)
		if a.undo != nil {
			undo = append(undo, a.undo)
		}
	}
	if len(b.frames) > 0 && b.out.add(func(dst []byte) []byte { return append(dst, b.frames...) }, undo...) {
		b.out.flush()
	}
	clear(b.pending)
	b.frames, b.pending = b.frames[:0], b.pending[:0]
	if cap(b.frames) > maxBodyBytes { // an idle connection is not charged for more
		b.frames = nil
	}
	b.memory.Release()
}

// fail replaces each response by an error, and releases the messages that pops have claimed.
func (b *batch) fail(err error) {
	b.frames = b.frames[:0]
	for i := range b.pending {
		a := &b.pending[i]
		if a.undo != nil {
			go a.undo() // it waits for the log too
			a.undo = nil
		}
		r := httpx.Request{Ctx: &fasthttp.RequestCtx{}, Server: b.server, Route: a.Route, RequestID: a.Request}
		r.Call, r.Query.Args = &httpx.Call{}, r.Ctx.QueryArgs()
		r.RefuseInShape(err)
		r.Finish()
		a.Status = r.Ctx.Response.StatusCode()
		b.frames = appendLast(b.frames, a.id, &r.Ctx.Response.Header, r.Ctx.Response.Body())
	}
}
