package kvapi

import (
	"errors"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/engine"
)

// dialect is what differs between the batches of the key-value route and of the lock route.
type dialect struct {
	code   engine.ErrorCode
	prefix string // of the reasons
}

var (
	kvDialect    = dialect{engine.CodeKVBadRequest, "kv_"}
	locksDialect = dialect{engine.CodeLocksBadRequest, "locks_"}
)

func (d dialect) invalid(reason, detail string) *engine.Rejection {
	return &engine.Rejection{Code: d.code, Reason: d.prefix + reason, Detail: detail}
}

// badBody turns an error of the scanner into a rejection.
func (d dialect) badBody(err error) error {
	if err == nil || errors.As(err, new(*engine.Rejection)) {
		return err
	}
	return d.invalid("bad_body", err.Error())
}

// readOperations consumes an array of at most limit operations.
func (d dialect) readOperations(s *jsonscan.Scanner, at httpx.Place, limit int, each func(m *members) *engine.Rejection) error {
	return s.Array(func(i int) error {
		if i == limit {
			return d.invalid("too_many_ops", fmt.Sprintf("a call may have %d operations", limit))
		}
		if s.Kind() != jsonscan.Object {
			if _, err := s.Value(); err != nil {
				return err
			}
			return d.invalid("bad_request", fmt.Sprintf("operation %d must be an object", i))
		}
		var m members
		if err := readMembers(s, at, &m); err != nil {
			return err
		}
		if rejected := each(&m); rejected != nil {
			rejected.Detail = fmt.Sprintf("operation %d: %s", i, rejected.Detail)
			return rejected
		}
		return m.ignoreUnread(at)
	})
}

func (d dialect) tenantNamed() *engine.Rejection {
	return d.invalid("tenant_not_an_input", "the tenant follows from the request, and an operation must not name it")
}
