package kvapi

import (
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/kv"
)

var _ = Routes.Add("POST /api/v1/locks", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(serveLocks),
	httpx.Awaits|httpx.Batches, httpx.FamilyKV, httpx.Audit{Actions: "lock.acquire lock.renew lock.release"})

func serveLocks(r *httpx.Request) {
	ops, err := decodeLocks(r.JSONBody(), r.Top())
	if err != nil {
		r.Reject(err)
		return
	}
	for i := range ops {
		if !r.MayUseNamed("lock", ops[i].Name) {
			return
		}
	}
	results, err := r.Broker.Locks.Run(r.Server.Statements.For(r), r.Tenant, ops)
	if err != nil {
		r.Reject(err)
	}
	audited := r.AuditChanges(lockChanges(r, ops, results, err))
	if err != nil || !audited {
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte {
		return appendResults(dst, len(ops), func(dst []byte, i int) []byte { return appendLockResult(dst, r.Clock(), &ops[i], &results[i]) })
	})
}

func decodeLocks(body []byte, top httpx.Place) (ops []kv.LockOp, err error) {
	err = httpx.ReadBatch(body, top, func(s *jsonscan.Scanner, at httpx.Place) error {
		return locksDialect.readOperations(s, at, kv.MaxLockOps, func(m *members) *engine.Rejection {
			op, rejected := readLockOperation(m)
			ops = append(ops, op)
			return rejected
		})
	})
	return ops, locksDialect.badBody(err)
}

// readLockOperation turns a member of the wrong type into a value that the broker rejects.
func readLockOperation(m *members) (kv.LockOp, *engine.Rejection) {
	op := kv.LockOp{
		Kind: kv.LockKind(text(m.get("op"))), Name: text(m.get("name")),
		TTLSeconds: m.wholeOr("ttlSeconds", -1), Token: m.wholeOr("token", -1), Limit: m.wholeOr("limit", 1), Slot: m.wholeOr("slot", 0),
	}
	if m.set("owner") {
		op.Owner = new(text(m.get("owner")))
	}
	switch renews := op.Kind == kv.LockRenew; {
	case m.namesTenant():
		return op, locksDialect.tenantNamed()
	case (renews || op.Kind == kv.LockAcquire) && (!m.has("ttlSeconds") || m.has("forever")):
		return op, locksDialect.invalid("ttl_required", "a permit needs ttlSeconds, and cannot be held forever")
	case (renews || op.Kind == kv.LockRelease) && !m.has("token"):
		return op, locksDialect.invalid("token_required", "renew and release need the token of the permit")
	}
	return op, nil
}

// successKeys has the member that says whether an operation has succeeded.
var successKeys = map[kv.LockKind]string{
	kv.LockAcquire: "acquired", kv.LockRenew: "renewed", kv.LockRelease: "released", kv.LockGet: "held",
}

func appendLockResult(dst []byte, clock broker.Clock, op *kv.LockOp, res *kv.LockResult) []byte {
	dst = httpx.AppendText(httpx.AppendText(dst, "op", string(op.Kind)), "name", op.Name)
	dst = httpx.AppendBool(dst, successKeys[op.Kind], res.OK)
	switch {
	case op.Kind == kv.LockGet:
		return appendHolders(dst, clock, res.Holders, true)
	case !res.OK && op.Kind == kv.LockAcquire:
		return appendHolders(httpx.AppendText(dst, "reason", "held"), clock, res.Holders, false)
	}
	dst = httpx.AppendInt(dst, "slot", res.Slot)
	switch {
	case !res.OK:
		return appendHolders(httpx.AppendText(dst, "reason", "lost"), clock, res.Holders, false)
	case op.Kind == kv.LockRelease:
		return dst
	case op.Kind == kv.LockAcquire:
		dst = httpx.AppendTextOrNull(dst, "owner", op.Owner)
		if res.Already {
			dst = httpx.AppendBool(dst, "already", true)
		}
	}
	dst = append(httpx.AppendInt(dst, "token", res.Token), `,"guard":{"op":"check","ns":"`+kv.LockNamespace+`"`...)
	dst = httpx.AppendInt(httpx.AppendText(dst, "key", kv.LockKey(op.Name, res.Slot)), "expect", res.Token)
	return append(dst, `,"required":true}`...)
}

// appendHolders appends tokens and times only if full is set.
func appendHolders(dst []byte, clock broker.Clock, holders []kv.LockHolder, full bool) []byte {
	return httpx.AppendList(httpx.AppendKey(dst, "holders"), len(holders), func(dst []byte, i int) []byte {
		h := &holders[i]
		dst = strconv.AppendInt(append(dst, `{"slot":`...), h.Slot, 10)
		dst = httpx.AppendTextOrNull(dst, "owner", h.Owner)
		if full {
			dst = appendTime(httpx.AppendInt(dst, "token", h.Token), "since", h.Since)
			dst = appendTime(appendTime(dst, "expiresAt", clock.Wall(h.Expires)), "renewedAt", clock.Wall(h.Renewed))
		}
		return append(dst, '}')
	})
}
