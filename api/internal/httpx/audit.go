package httpx

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/jsonscan"
	"queend/internal/inspect"
	"queend/internal/state"
)

// Audit marks a route as an administrative change, which is recorded in the audit trail. The
// handler needs no code for that: the entry is made from the request and the response.
//
// A request is not recorded if it is refused, if it is a dry run, or if the handler sets
// Request.Unchanged. The handler of a route that steers makes the entry itself, with AuditSteering.
type Audit struct {
	Action string // "" for a route that is not audited

	// Details names the members to record, separated by spaces. A member of the response takes
	// precedence over one of the request. Nothing else is recorded, so that no payload can be. A
	// route that has dry runs names dryRun too.
	Details string

	// Effect, if set, names the members of the response that are all 0, false or absent when nothing
	// has changed. A response without the first one counts as a change.
	Effect string

	// Actions replaces all of the above for a route that applications use too. It lists the actions,
	// separated by spaces, that the handler passes to Request.AuditChanges.
	Actions string
}

// Names returns the actions that a route can record.
func (a Audit) Names() []string { return strings.Fields(a.Action + " " + a.Actions) }

// AuditLine is an entry that is in its trail, but not yet in the process's log. A write to that may block, which
// within a commit batch would hold up all commits.
type AuditLine struct {
	Tenant queend.ID
	Entry  inspect.AuditEntry
}

// withheld lists the details of which an entry shows only that they were sent, because they may
// contain the content of messages.
var withheld = []string{"payload", "errorContains"}

// maxDetailBytes is the length at which a detail is cut off.
const maxDetailBytes = 512

// serveAudited runs the handler of an audited route, and holds its response back until the entry
// is durable.
func (r *Request) serveAudited(handler func(*Request)) {
	entry := r.newAuditEntry()
	r.locateChange(&entry) // first, because the handler may delete what an id names
	handler(r)
	if r.MustWait { // its repeat makes the entry
		return
	}
	if r.AuditGroup != "" {
		entry.Group = new(r.AuditGroup)
	}
	entry.Uncertain = r.failedOpenly()
	if r.Unchanged || r.Ctx.Response.StatusCode() >= fasthttp.StatusBadRequest && !entry.Uncertain || !r.describeChange(&entry) {
		return
	}
	r.record(entry)
}

// record waits until an entry is durable. It returns false if it has replaced the response by an error.
// Within the commit batch of a call, the entry shares the commit of its change.
func (r *Request) record(entry inspect.AuditEntry) bool {
	entry.At = r.changeAt
	if r.Batch != nil && r.Call != nil {
		r.Broker.Telemetry.StoreAudit(r.Tenant, entry)
		r.Unlogged = append(r.Unlogged, AuditLine{r.Tenant, entry})
		return true
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	if entry.Uncertain {
		cancel() // an error response promises nothing, and must not wait for a stalled disk again
	}
	err := r.Broker.Telemetry.RecordAudit(ctx, r.Tenant, entry)
	if err == nil || entry.Uncertain {
		return true
	}
	r.changed = true
	if r.retired() {
		err = errLeadLost // whatever happened to the entry, the change itself has been made
	}
	r.Ctx.Response.ResetBody() // this also ends a streamed response
	if r.Route.Family != "" {
		r.Reject(err)
	} else {
		r.Refuse(err, "audit")
	}
	return false
}

// AuditSteering records a change of the cluster, and waits until the entry is durable. The handler of
// a route that steers calls it, because there may be no broker, or another one after the change.
// Without a broker there is no entry.
func (r *Request) AuditSteering(ctx context.Context, details map[string]any, uncertain bool) error {
	b := r.Server.Serving()
	if b == nil {
		return nil
	}
	o := Output{}
	o.Value(details)
	entry := r.newAuditEntry()
	entry.Details, entry.Uncertain = o.Buf, uncertain
	err := b.Telemetry.RecordAudit(ctx, r.Tenant, entry)
	if err != nil && b.Retired() {
		return errLeadLost
	}
	return err
}

func (r *Request) newAuditEntry() inspect.AuditEntry {
	return inspect.AuditEntry{Action: r.Route.Audit.Action, Subject: r.Producer, Address: r.PeerAddress().String(), Request: r.ID()}
}

// locateChange fills in the queue, group and partition that the path names, directly or by an id.
func (r *Request) locateChange(entry *inspect.AuditEntry) {
	if at, found := r.locateID(); found {
		entry.Queue, entry.Partition = &at.Queue, &at.Partition
		if at.Group != "" {
			entry.Group = &at.Group
		}
	}
	entry.Queue = cmp.Or(r.OptionalParam("queue"), entry.Queue)
	if name, ok := r.optionalParam("group"); ok {
		entry.Group = new(cmp.Or(name, state.QueueMode))
	}
	if name, ok := r.optionalParam("partition"); ok {
		entry.Partition = new(cmp.Or(name, state.DefaultPartition))
	}
}

// locateID finds the partition (:pid) or the dead letter (:id) that the path names.
func (r *Request) locateID() (at inspect.Location, found bool) {
	locate := r.Broker.Query.LocatePartition
	text, ok := r.optionalParam("pid")
	if !ok {
		locate = r.Broker.Query.LocateDeadLetter
		text, _ = r.optionalParam("id")
	}
	id, err := queend.ParseID(text)
	if err != nil {
		return at, false
	}
	return locate(r.Tenant, id)
}

// describeChange fills in the details of an entry. It returns false if nothing has changed.
func (r *Request) describeChange(entry *inspect.AuditEntry) (changed bool) {
	mark := &r.Route.Audit
	names := strings.Fields(mark.Details)
	details := r.requestDetails(names)
	if details["dryRun"] == true || r.Ctx.IsDelete() && details["dryRun"] != nil && r.Query.Flag("dryRun", false) {
		return false
	}
	if !entry.Uncertain && !r.Ctx.Response.IsBodyStream() {
		effects := strings.Fields(mark.Effect)
		result := scalarMembers(r.Ctx.Response.Body(), slices.Concat(names, effects))
		if showsNoEffect(result, effects) {
			return false
		}
		for _, name := range names {
			if value, ok := result[name]; ok {
				details[name] = value
			}
		}
	}
	delete(details, "dryRun")
	maps.Copy(details, r.AuditDetails)
	for name, field := range map[string]**string{"queue": &entry.Queue, "consumerGroup": &entry.Group, "partition": &entry.Partition} {
		if text, ok := details[name].(string); ok && *field == nil {
			*field = &text
			delete(details, name)
		}
	}
	for _, name := range withheld {
		if _, sent := details[name]; sent {
			details[name] = "(withheld)"
		}
	}
	if entry.Queue == nil && r.Scope().Limited() {
		details["limitedToken"] = true // it has not changed all queues, as the entry would suggest
	}
	o := Output{}
	o.Value(details)
	entry.Details = o.Buf
	return true
}

// showsNoEffect reports whether the members of a response say that nothing has changed (Audit.Effect).
func showsNoEffect(result map[string]any, effects []string) bool {
	for i, name := range effects {
		value, present := result[name]
		if value != false && value != json.Number("0") && (present || i == 0) {
			return false
		}
	}
	return len(effects) > 0
}

// requestDetails returns the named parameters of a DELETE, or the named members of another
// request's body. Handlers ignore the rest, so recording it would let a client forge an entry.
func (r *Request) requestDetails(names []string) map[string]any {
	if !r.Ctx.IsDelete() {
		return scalarMembers(r.JSONBody(), names)
	}
	details := map[string]any{}
	for _, name := range names {
		if r.Query.Has(name) {
			details[name] = ShortDetail(string(r.Query.Args.Peek(name)))
		}
	}
	return details
}

// scalarMembers returns those of the named members of a JSON object that are strings, numbers or
// booleans. A withheld member has the value nil, whatever it is.
func scalarMembers(object []byte, names []string) map[string]any {
	members := map[string]any{}
	s, err := ScanObject(object, ErrObject)
	if err != nil {
		return members // the body is optional on some routes
	}
	_ = s.Object(func(key []byte) error { //nolint:errcheck // the handler has accepted or written this JSON
		name := string(key)
		if !slices.Contains(names, name) {
			return nil
		}
		v, err := s.Value()
		switch truth, notBool := v.Bool(); {
		case slices.Contains(withheld, name):
			members[name] = nil
		case notBool == nil:
			members[name] = truth
		case v.Kind == jsonscan.Number && len(v.Raw) <= maxDetailBytes:
			members[name] = json.Number(v.Raw)
		case v.Kind == jsonscan.String:
			members[name] = ShortDetail(ScalarText(v))
		}
		return err
	})
	return members
}

// ShortDetail cuts off a text that is too long for an audit entry.
func ShortDetail(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxDetailBytes)], "")
}

// ActionsOf returns the actions of the audited routes, sorted.
func ActionsOf(routes []Route) (actions []string) {
	for i := range routes {
		actions = append(actions, routes[i].Audit.Names()...)
	}
	slices.Sort(actions)
	return slices.Compact(actions)
}
