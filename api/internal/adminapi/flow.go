package adminapi

import (
	"context"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/queue/admin"
	"queend/internal/state"
)

const flowPath = "/api/v1/consumer-groups/:group/queues/:queue/flow"

// These are the parameters of the routes that the clients call for their workers (J12).
const (
	workerParams   httpx.Params = "asWorker:boolean"
	creatingParams              = workerParams + " preset"
)

// forWorkers makes a handler refuse bad values of those parameters.
func forWorkers(h httpx.Handler) httpx.Handler {
	serve := h.Serve
	h.Serve = func(r *httpx.Request) {
		flowTarget(r) // reading a parameter checks it
		if err := r.Query.Err(); err != nil {
			r.Refuse(err, "flow")
			return
		}
		serve(r)
	}
	return h
}

func flowTarget(r *httpx.Request) admin.FlowTarget {
	at := admin.FlowTarget{Tenant: r.Tenant, Queue: r.Param("queue"), Group: groupParam(r), If: conditionOf(r)}
	if r.Route.Method == "GET" {
		at.If.Holds = nil // the tag leaves out the counts, so a cache must not rely on it
	}
	at.AsWorker, at.Jobs, at.Chosen = r.Query.Bool("asWorker", false), r.Query.AsksForJobs(), &r.AuditGroup
	return at
}

// flowStatus is empty if the group has no policy.
type flowStatus struct {
	KeySeparator string      `json:"keySeparator,omitempty"`
	Concurrency  int64       `json:"concurrency,omitempty"`
	Rate         rateShown   `json:"rate,omitzero"`
	PerKey       limitsShown `json:"perKey,omitzero"`
	Leased       *int        `json:"leased,omitempty"`
	Tokens       *int        `json:"tokens,omitempty"`
	Warnings     []string    `json:"warnings,omitempty"`
}

type rateShown struct {
	Messages   int64 `json:"messages"`
	PerSeconds int64 `json:"perSeconds"`
	Burst      int64 `json:"burst"`
}

type limitsShown struct {
	Concurrency int64     `json:"concurrency,omitempty"`
	Rate        rateShown `json:"rate,omitzero"`
	Weight      int64     `json:"weight,omitempty"`
	Lifted      []string  `json:"lifted,omitempty"` // the limits of the policy from which an override frees its key
}

func showRate(r state.FlowRate) rateShown {
	if r.Messages <= 0 {
		return rateShown{}
	}
	return rateShown{r.Messages, r.PerSeconds, r.Burst}
}

func showLimits(l state.KeyLimits) limitsShown {
	out := limitsShown{Concurrency: max(l.Concurrency, 0), Rate: showRate(l.Rate), Weight: l.Weight}
	if l.Concurrency == state.Lifted {
		out.Lifted = append(out.Lifted, "concurrency")
	}
	if l.Rate.Messages == state.Lifted {
		out.Lifted = append(out.Lifted, "rate")
	}
	return out
}

func showFlow(s admin.FlowStatus) *flowStatus {
	p := s.Policy
	if p == nil {
		return &flowStatus{}
	}
	out := &flowStatus{
		KeySeparator: p.KeySeparator, Concurrency: p.Concurrency, Rate: showRate(p.Rate), PerKey: showLimits(p.PerKey),
		Leased: &s.Leased,
	}
	if p.Rate.Messages > 0 {
		out.Tokens = &s.Tokens
	}
	return out
}

var _ = Routes.Add("PUT "+flowPath, httpx.ReadWrite, httpx.ByPath, forWorkers(httpx.AnswerBody("flow", setFlow)),
	httpx.Strict, creatingParams, httpx.Audit{Action: "flow.set", Details: "keySeparator concurrency"})

func setFlow(ctx context.Context, r *httpx.Request, body *flowPolicy) (*flowStatus, error) {
	at := flowTarget(r)
	status, err := r.Broker.Admin.SetFlow(ctx, at, body.policy())
	if err != nil {
		return nil, err
	}
	out := showFlow(status)
	r.Unchanged = status.Unchanged
	r.AuditDetails = map[string]any{"perKey": out.PerKey}
	if out.Rate.Messages > 0 {
		r.AuditDetails["rate"] = out.Rate
	}
	precedesWorkers := at.AsWorker && !status.HasGroups
	if !status.Registered && !precedesWorkers {
		out.Warnings = []string{fmt.Sprintf("group %q does not exist on this queue yet; the policy applies from its first pop", at.Group)}
	}
	return out, nil
}

var _ = Routes.Add("GET "+flowPath, httpx.ReadOnly, httpx.ByPath, forWorkers(httpx.Answer("flow", getFlow)),
	httpx.Strict, workerParams)

func getFlow(ctx context.Context, r *httpx.Request) (*flowStatus, error) {
	at := flowTarget(r)
	status, err := r.Broker.Admin.Flow(ctx, at)
	showTag(r, at.If)
	return showFlow(status), err
}

var _ = Routes.Add("GET /api/v1/resources/queues/:queue/flows", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("flow", listFlowGroups), httpx.Params("limit:integer after"), httpx.Strict)

func listFlowGroups(ctx context.Context, r *httpx.Request) (*wire.FlowGroups, error) {
	limit, after := r.Query.Limit(100, 1000), r.Query.Text("after", "")
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	groups, more, err := r.Broker.Admin.FlowGroups(ctx, r.Tenant, r.Param("queue"), after, limit)
	out := &wire.FlowGroups{Groups: append([]string{}, groups...)}
	if more {
		out.Next = &groups[len(groups)-1]
	}
	return out, err
}

var _ = Routes.Add("DELETE "+flowPath, httpx.ReadWrite, httpx.ByPath, httpx.Answer("flow", deleteFlow), httpx.Strict,
	httpx.Audit{Action: "flow.delete", Effect: "existed"})

func deleteFlow(ctx context.Context, r *httpx.Request) (*wire.FlowDeleted, error) {
	existed, err := r.Broker.Admin.DeleteFlow(ctx, flowTarget(r))
	return &wire.FlowDeleted{Success: true, Existed: existed}, err
}

type flowKey struct {
	Key      string        `json:"key"`
	Ready    int           `json:"ready"`
	Leased   int           `json:"leased"`
	Tokens   *int          `json:"tokens"` // null without a rate
	HeldBy   *string       `json:"heldBy"`
	Until    *wire.Instant `json:"until"` // null unless the hold ends by itself
	Override limitsShown   `json:"override,omitzero"`
}

func showKey(clock broker.Clock, k *admin.FlowKey) *flowKey {
	out := &flowKey{Key: k.Name, Ready: k.Ready, Leased: k.Leased, Override: showLimits(k.Override)}
	if k.HasRate {
		out.Tokens = &k.Tokens
	}
	if k.HeldBy != "" {
		out.HeldBy = new(string(k.HeldBy))
	}
	if k.Until != 0 {
		out.Until = new(wire.Instant(clock.Wall(k.Until)))
	}
	return out
}

type flowKeys struct {
	Keys []flowKey `json:"keys"`
	Next *string   `json:"next"` // the value of after for the next page, or null
}

var _ = Routes.Add("GET "+flowPath+"/keys", httpx.ReadOnly, httpx.ByPath, httpx.Answer("flow", listFlowKeys),
	httpx.Params("limit:integer after"), httpx.Strict)

func listFlowKeys(ctx context.Context, r *httpx.Request) (*flowKeys, error) {
	limit := r.Query.Limit(100, 1000)
	var after *string
	if r.Query.Has("after") { // the empty key is a key too
		after = new(r.Query.Text("after", ""))
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	keys, more, err := r.Broker.Admin.FlowKeys(ctx, flowTarget(r), after, limit)
	out := &flowKeys{Keys: make([]flowKey, len(keys))}
	for i := range keys {
		out.Keys[i] = *showKey(r.Clock(), &keys[i])
	}
	if more {
		out.Next = &keys[len(keys)-1].Name
	}
	return out, err
}

const flowKeyPath = flowPath + "/keys/:key"

var _ = Routes.Add("GET "+flowKeyPath, httpx.ReadOnly, httpx.ByPath, httpx.Answer("flow", getFlowKey), httpx.Strict)

func getFlowKey(ctx context.Context, r *httpx.Request) (*flowKey, error) {
	at := flowTarget(r)
	key, err := r.Broker.Admin.FlowKey(ctx, at, r.Param("key"))
	showTag(r, at.If)
	return showKey(r.Clock(), &key), err
}

// showChangedKey returns the response to a change of a key, and prepares its audit entry. That takes the key from
// the path, because a request whose outcome is uncertain has no key in its response.
func showChangedKey(r *httpx.Request, key *admin.FlowKey, err error) *flowKey {
	r.Unchanged = err == nil && key.Unchanged
	r.AuditDetails = map[string]any{"key": httpx.ShortDetail(r.Param("key"))}
	return showKey(r.Clock(), key)
}

var overrideAudit = httpx.Audit{Action: "flow.override"}

var _ = Routes.Add("PUT "+flowKeyPath, httpx.ReadWrite, httpx.ByPath,
	forWorkers(httpx.AnswerBody("flow", overrideKey)), httpx.Strict, workerParams, overrideAudit)

func overrideKey(ctx context.Context, r *httpx.Request, body *keyOverride) (*flowKey, error) {
	limits, err := body.limits()
	if err != nil {
		return nil, err
	}
	key, err := r.Broker.Admin.OverrideKey(ctx, flowTarget(r), r.Param("key"), limits)
	out := showChangedKey(r, &key, err)
	r.AuditDetails["override"] = out.Override
	return out, err
}

var _ = Routes.Add("DELETE "+flowKeyPath, httpx.ReadWrite, httpx.ByPath, httpx.Answer("flow", removeOverride),
	httpx.Strict, overrideAudit)

func removeOverride(ctx context.Context, r *httpx.Request) (*flowKey, error) {
	return overrideKey(ctx, r, &keyOverride{})
}

var _ = Routes.Add("POST "+flowKeyPath+"/pause", httpx.ReadWrite, httpx.ByPath,
	forWorkers(httpx.AnswerBody("flow", pauseKey)), httpx.Strict|httpx.OptionalBody, workerParams,
	httpx.Audit{Action: "flow.pause", Details: "seconds until"})

// maxRoutinePause is the longest pause, in seconds, that is audited only if an operator asks for it. Workers pause
// a key whenever they are told to slow down (FL31), and those entries would push all others out of the trail.
const maxRoutinePause = 3600

func pauseKey(ctx context.Context, r *httpx.Request, body *pauseRequest) (*flowKey, error) {
	key, err := r.Broker.Admin.PauseKey(ctx, flowTarget(r), r.Param("key"), int64(body.Seconds))
	out := showChangedKey(r, &key, err)
	if body.Seconds > 0 && body.Seconds <= maxRoutinePause && !r.ByOperator() {
		r.Unchanged = true
	}
	return out, err
}

var _ = Routes.Add("POST "+flowKeyPath+"/resume", httpx.ReadWrite, httpx.ByPath,
	forWorkers(httpx.Answer("flow", resumeKey)), httpx.Strict, workerParams, httpx.Audit{Action: "flow.resume"})

func resumeKey(ctx context.Context, r *httpx.Request) (*flowKey, error) {
	key, err := r.Broker.Admin.ResumeKey(ctx, flowTarget(r), r.Param("key"))
	return showChangedKey(r, &key, err), err
}
