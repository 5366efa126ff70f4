package engine

import (
	"context"
	"strings"

	"queend"
	"queend/internal/state"
)

type scopeKey struct{}

// WithScope returns a context in which requests that span the queues of a tenant see only those of
// the scope.
func WithScope(ctx context.Context, scope queend.Scope) context.Context {
	if !scope.Limited() {
		return ctx
	}
	return context.WithValue(ctx, scopeKey{}, scope)
}

// ScopeOf returns the scope of a context, which by default allows every queue.
func ScopeOf(ctx context.Context) queend.Scope {
	scope, _ := ctx.Value(scopeKey{}).(queend.Scope)
	return scope
}

// ScopedLabel returns the key of the label that covers only the queues of a scope.
//
// The label must outlive its pop and a restart, because it registers its group on queues that are
// created later. The scope is therefore stored with it, after the namespace. That needs no new
// data format, and to a version without scopes the label covers no queue, because no namespace
// contains the zero byte with which a scope begins.
func ScopedLabel(key state.LabelKey, scope queend.Scope) state.LabelKey {
	key.Namespace += string(scope)
	return key
}

// SplitLabel is the inverse of ScopedLabel.
func SplitLabel(key state.LabelKey) (plain state.LabelKey, scope queend.Scope) {
	if i := strings.IndexByte(key.Namespace, 0); i >= 0 {
		key.Namespace, scope = key.Namespace[:i], queend.Scope(key.Namespace[i:])
	}
	return key, scope
}

// LabelCovers reports whether a label, which may have a scope, registers its group on a queue.
func LabelCovers(l *state.Label, q *state.Queue) bool {
	key, scope := SplitLabel(l.LabelKey)
	return key.Covers(q) && scope.Allows(q.Name)
}

// OwnsLabel reports whether a caller may change or delete a label. One with a limited scope may
// not touch the labels of other scopes, because those cover other queues too.
func OwnsLabel(caller queend.Scope, key state.LabelKey) bool {
	_, scope := SplitLabel(key)
	return !caller.Limited() || scope == caller
}
