package kvapi

import (
	"slices"
	"strings"

	"queend"
	"queend/api/internal/httpx"
	"queend/internal/kv"
)

// MayUse checks operations against the token's queues claim, which also limits the names of namespaces
// and locks. The row of a permit goes by the name of its lock, so that a guard needs no other grant. It
// returns false if it has written an error response.
func MayUse(r *httpx.Request, ops []kv.Op) bool {
	scope := r.Scope()
	if !scope.Limited() {
		return true
	}
	for i := range ops {
		if op := &ops[i]; !namesOwnPermits(scope, op) && !allowsNamespace(scope, op.Namespace) {
			return r.RefuseNamed("namespace", op.Namespace)
		}
	}
	return true
}

// allowsNamespace reports whether a scope grants every row of a namespace. The namespace of the locks
// holds the permits of all teams, so a pattern that happens to match its name does not grant it. The
// scope must name it exactly, or allow every lock.
func allowsNamespace(scope queend.Scope, name string) bool {
	if name != kv.LockNamespace || !scope.Limited() {
		return scope.Allows(name)
	}
	patterns := scope.Patterns()
	return slices.Contains(patterns, name) || slices.Contains(patterns, "*")
}

// namesOwnPermits reports whether an operation reaches only permits of the locks in a scope.
func namesOwnPermits(scope queend.Scope, op *kv.Op) bool {
	switch {
	case op.Namespace != kv.LockNamespace:
		return false
	case op.Kind == kv.GetMany:
		return !slices.ContainsFunc(op.Keys, func(key string) bool { return !allowsPermit(scope, key) })
	}
	return allowsPermit(scope, op.Key)
}

// allowsPermit reports whether a key begins with the name of a lock in a scope, and the # that ends it.
func allowsPermit(scope queend.Scope, key string) bool {
	lock, _, found := strings.Cut(key, "#")
	return found && scope.Allows(lock)
}
