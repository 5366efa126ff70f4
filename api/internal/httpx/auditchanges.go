package httpx

import (
	"bytes"
	"maps"

	"github.com/valyala/fasthttp"
)

// Operators change keys, locks and timers through the routes that applications call all day, so the
// route does not tell whether a change is administrative. Its handler decides, and calls AuditChanges.

// auditHeader marks a request as an operator's. The commands and the console send it.
const auditHeader = "X-Queen-Audit"

// maxListedChanges bounds the size of the entry for a batch.
const maxListedChanges = 20

// Change is what one operation of a batch has done.
type Change struct {
	Action  string         // one of Audit.Actions of the route
	Queue   string         // "" if it concerns none
	Details map[string]any // never a value or a payload
}

// ByOperator reports whether the changes of the request are an operator's. auditHeader decides that.
// Without it, only a DELETE from a tool that people use by hand is. Neither the route nor the role
// could tell, because SDKs cancel timers with DELETE, and applications may have the role admin.
func (r *Request) ByOperator() bool {
	h := &r.Ctx.Request.Header
	if len(h.Peek(auditHeader)) > 0 {
		return !r.DeclinesAudit()
	}
	return h.IsDelete() && isHandTool(h.UserAgent())
}

// DeclinesAudit reports whether auditHeader marks the request as an application's.
func (r *Request) DeclinesAudit() bool {
	value := r.Ctx.Request.Header.Peek(auditHeader)
	return string(value) == "false" || string(value) == "0"
}

func isHandTool(userAgent []byte) bool {
	switch product, _, _ := bytes.Cut(userAgent, []byte("/")); string(product) {
	case "curl", "Wget", "HTTPie", "PostmanRuntime":
		return true
	}
	return false
}

// AuditChanges makes one entry for each action among changes, and waits until they are durable. A
// handler whose call has failed writes its error response first, and passes what it has attempted.
// AuditChanges returns false if it has written an error response. It must not run on an event loop.
func (r *Request) AuditChanges(changes []Change) bool {
	if len(changes) == 0 || r.Ctx.Response.StatusCode() >= fasthttp.StatusBadRequest && !r.failedOpenly() {
		return true
	}
	var actions []string
	byAction := map[string][]Change{}
	for _, c := range changes {
		if byAction[c.Action] == nil {
			actions = append(actions, c.Action)
		}
		byAction[c.Action] = append(byAction[c.Action], c)
	}
	for _, action := range actions {
		entry, o := r.newAuditEntry(), Output{}
		queue, details := summarize(byAction[action])
		o.Value(details)
		entry.Action, entry.Details, entry.Uncertain = action, o.Buf, r.failedOpenly()
		if queue != "" {
			entry.Queue = &queue
		}
		if !r.record(entry) {
			return false
		}
	}
	return true
}

// summarize returns the queue that all changes share, if there is one, and the details of their entry.
func summarize(changes []Change) (queue string, details map[string]any) {
	queue = changes[0].Queue
	if len(changes) == 1 {
		return queue, changes[0].Details
	}
	for _, c := range changes {
		if c.Queue != queue {
			queue = ""
		}
	}
	var listed []map[string]any
	for _, c := range changes[:min(len(changes), maxListedChanges)] {
		one := maps.Clone(c.Details)
		if c.Queue != queue {
			one["queue"] = c.Queue
		}
		listed = append(listed, one)
	}
	return queue, map[string]any{"count": len(changes), "changes": listed}
}
