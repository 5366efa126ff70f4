package mux

import (
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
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
	audited []httpx.AuditLine

	watchdog *time.Timer // calls giveUp
	gaveUp   sync.WaitGroup
}

// pending describes a response until it is durable, with enough detail to replace it by an error.
type pending struct {
	httpx.Timing
	id     int
	undo   undo // its run is nil if there is none
	leased bool // see httpx.Request
	isLong bool // it has no frame, unless the commit fails
}

// try serves a call unless it needs a goroutine, and reports whether it is finished. A long response needs one too,
// which sends it in parts once it is durable. So does one that httpx.AnswerLater has put off.
func (b *batch) try(call *call) (finished bool) {
	began := b.server.Now()
	r, response := &b.request, &call.Ctx.Response
	call.Prepare(r, b.server)
	if r.FindRoute() != nil || !r.FitsBatch() || !b.join(began) {
		return false
	}
	r.Broker, r.Batch = b.broker, b.commit
	r.ServeCarried(nil)
	b.audited = append(b.audited, r.Unlogged...)
	if r.MustWait {
		call.reset()
		return false
	}
	r.Finish()
	body := response.Body()
	isLong := len(body) > partBytes || call.Rest != nil
	r.KeepResponse(len(body))
	if !isLong {
		b.frames = appendLast(b.frames, call.id, &response.Header, body)
		b.memory.Keep(int64(len(b.frames)))
	}
	b.pending = append(b.pending, pending{r.Timing(began), call.id, undo{len(b.frames), call.Undo}, r.Leased, isLong})
	if isLong && b.end() {
		call.isHandled = true
		return false
	}
	call.reset()
	if began-b.began > batchTime.Microseconds() || len(b.frames) >= bufferBytes {
		b.end()
	}
	return true
}

// join begins a batch unless one is open. It returns false on a member of a cluster.
func (b *batch) join(now int64) bool {
	if b.commit == nil {
		b.broker = b.server.Broker.Load()
		if b.broker == nil {
			return false
		}
		b.commit, b.began = b.broker.BeginCommitBatch(), now
	}
	return true
}

// end commits the batch, if one is open, and sends its responses. The reader must call it before it waits for anything,
// because an open batch holds up all commits.
func (b *batch) end() (durable bool) {
	commit := b.commit
	if commit == nil {
		return true
	}
	b.commit = nil
	b.gaveUp.Add(1)
	limit := min(b.server.PushTimeout, b.server.StatementTimeout)
	if b.watchdog == nil {
		b.watchdog = time.AfterFunc(limit, b.giveUp)
	} else {
		b.watchdog.Reset(limit)
	}
	err := commit.End() // a sync cannot be interrupted
	isInTime := b.watchdog.Stop()
	b.logAudit()
	if !isInTime {
		b.gaveUp.Wait()
		return false
	}
	b.gaveUp.Done()
	b.respond(err)
	return err == nil
}

// logAudit writes the audit entries of the batch to the process's log.
func (b *batch) logAudit() {
	for _, line := range b.audited {
		b.broker.Telemetry.LogAudit(line.Tenant, line.Entry)
	}
	clear(b.audited)
	b.audited = b.audited[:0]
}

// giveUp responds to a batch whose commit hangs, and ends the connection, which nothing reads meanwhile.
func (b *batch) giveUp() {
	defer b.gaveUp.Done()
	b.respond(engine.ErrDeadline)
	b.out.end()
}

// respond sends the responses, or if the commit has failed, the error for each.
func (b *batch) respond(err error) {
	if err != nil {
		b.fail(err)
	}
	var undos []undo
	var leased bool
	now := b.server.Now()
	for i := range b.pending {
		a := &b.pending[i]
		b.server.ObserveAt(&a.Timing, now)
		if a.undo.run != nil && !a.isLong {
			undos = append(undos, a.undo)
		}
		leased = leased || a.leased
	}
	if leased && transport.ClosedByPeer(b.out.socket) { // a write would succeed, and so release no message (R11)
		b.out.abort()
	}
	if len(b.frames) > 0 && b.out.add(func(dst []byte) []byte { return append(dst, b.frames...) }, undos...) {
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
		if a.undo.run != nil {
			go a.undo.run() // it waits for the log too
			a.undo.run = nil
		}
		r := httpx.Request{Ctx: &fasthttp.RequestCtx{}, Server: b.server, Route: a.Route, RequestID: a.Request}
		r.Call, r.Query.Args = &httpx.Call{}, r.Ctx.QueryArgs()
		r.RefuseInShape(err)
		r.Finish()
		a.Status = r.Ctx.Response.StatusCode()
		b.frames = appendLast(b.frames, a.id, &r.Ctx.Response.Header, r.Ctx.Response.Body())
	}
}
