package adminapi

import (
	"context"

	"queend/api/internal/httpx"
)

type restoreBody struct {
	Queue    string `json:"queue" body:"required"`
	Entry    int64  `json:"entry" body:"required"`
	Finished bool   `json:"finished,omitempty"`

	Messages    int64 `json:"messages,omitempty"`
	DeadLetters int64 `json:"deadLetters,omitempty"`
	Timers      int64 `json:"timers,omitempty"`
}

type restoreRecorded struct {
	Success bool `json:"success"`
}

var _ = Routes.Add("POST /internal/import/restore", httpx.AdminOnly, httpx.ByHandler,
	httpx.AnswerBody("import", recordRestore),
	httpx.Audit{Action: "queue.restore", Details: "queue entry finished messages deadLetters timers"}, httpx.Strict)

// recordRestore changes nothing but the audit trail. A restore of a queue is many imports, which only the command
// knows to belong together (OS38).
func recordRestore(_ context.Context, r *httpx.Request, body *restoreBody) (*restoreRecorded, error) {
	if !r.MayUse(body.Queue) {
		return nil, httpx.ErrResponded
	}
	if body.Entry < 1 {
		return nil, httpx.Invalid("entry must be the id of an audit entry")
	}
	return &restoreRecorded{true}, nil
}
