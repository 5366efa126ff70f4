package kvapi

import (
	"queend/api/internal/httpx"
	"queend/internal/kv"
)

// actionOf returns the action of an operation in the audit trail, or "" if it only reads.
func actionOf(op *kv.Op) string {
	switch op.Kind {
	case kv.Put, kv.PutIfAbsent:
		return "kv.put"
	case kv.Incr:
		return "kv.incr"
	case kv.Delete:
		if op.Namespace == kv.LockNamespace {
			return "lock.release"
		}
		return "kv.delete"
	default:
		return ""
	}
}

// isAudited reports whether an operation is an administrative change. Holders use the route of locks, so
// whoever writes the row of a permit overrides them.
func isAudited(op *kv.Op, byOperator bool) bool {
	return actionOf(op) != "" && (byOperator || op.Namespace == kv.LockNamespace)
}

// hasAudited reports whether any operation is an administrative change. It reads the headers at most
// once, and not at all for a call that only reads.
func hasAudited(r *httpx.Request, ops []kv.Op) bool {
	writes := false
	for i := range ops {
		if isAudited(&ops[i], false) {
			return true
		}
		writes = writes || actionOf(&ops[i]) != ""
	}
	return writes && r.ByOperator()
}

// Changes returns the administrative changes of a call, or those that it has attempted if it failed.
func Changes(r *httpx.Request, ops []kv.Op, out *kv.Outcome, err error) (changes []httpx.Change) {
	byOperator := r.ByOperator()
	for i := range ops {
		op := &ops[i]
		if isAudited(op, byOperator) && (err != nil || out.Lost < 0 && out.Results[i].OK) {
			details := map[string]any{"namespace": op.Namespace, "key": op.Key}
			changes = append(changes, httpx.Change{Action: actionOf(op), Details: details})
		}
	}
	return changes
}

// lockChanges is Changes for the route of locks.
func lockChanges(r *httpx.Request, ops []kv.LockOp, results []kv.LockResult, err error) (changes []httpx.Change) {
	if !r.ByOperator() {
		return nil
	}
	for i := range ops {
		op := &ops[i]
		if op.Kind == kv.LockGet || err == nil && (!results[i].OK || results[i].Already) {
			continue
		}
		details := map[string]any{"name": op.Name}
		if err == nil {
			details["slot"] = results[i].Slot
		}
		if op.Owner != nil {
			details["owner"] = *op.Owner
		}
		changes = append(changes, httpx.Change{Action: "lock." + string(op.Kind), Details: details})
	}
	return changes
}
