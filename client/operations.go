package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"unicode/utf8"
)

// PreconditionError reports that a Required [KVOp] was not applied, so that its call or
// transaction changed nothing. It matches [ErrPrecondition].
type PreconditionError struct {
	Index   int             `json:"failedIndex"` // of the operation among those of the key-value store
	Reason  string          `json:"kvReason"`    // as in KVResult
	Version int64           `json:"version"`     // of the current row; 0 if there is none
	Value   json.RawMessage `json:"value"`
}

func (e *PreconditionError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the failure as an [Error], like that of any other rollback.
func (e *PreconditionError) Unwrap() error {
	text := fmt.Sprintf("the required key-value operation %d was not applied: %s", e.Index, e.Reason)
	return &Error{Status: http.StatusOK, Code: codePrecondition, Text: text}
}

// operate sends operations to the route of the key-value store, of locks or of timers, and
// returns one result for each.
func operate[Result, Op any](ctx context.Context, c *Client, repeatable bool, route string, ops []Op) ([]Result, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	var out struct {
		Results []Result
		Failure string `json:"reason"`
		PreconditionError
	}
	switch err := c.exchange(ctx, repeatable, http.MethodPost, api(route), map[string]any{"operations": ops}, &out); {
	case err != nil:
		return nil, err
	case out.Failure == codePrecondition:
		return nil, &out.PreconditionError
	case len(out.Results) != len(ops):
		return nil, fmt.Errorf("the broker returned %d results for %d operations", len(out.Results), len(ops))
	}
	return out.Results, nil
}

// checkUTF8 refuses names that JSON encoding would alter, because different ones could become equal.
func checkUTF8(names ...string) error {
	for _, name := range names {
		if !utf8.ValidString(name) {
			return fmt.Errorf("%w: %q is not valid UTF-8", ErrBadRequest, name)
		}
	}
	return nil
}
