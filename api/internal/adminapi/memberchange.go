package adminapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/cluster"
	"queend/internal/engine"
)

// addChange declares a route that changes the cluster. Its handler also gets what is invalid about the request,
// because changeCluster gives some other refusals precedence.
func addChange[B any](name, action string, handler func(r *httpx.Request, body *B, invalid error)) struct{} {
	serve := func(r *httpx.Request) {
		body := new(B)
		_, invalid := changeTimeout(r)
		if invalid == nil {
			invalid = r.Decode(body)
		}
		handler(r, body, invalid)
	}
	return Routes.Add(name, httpx.AdminOnly, httpx.BrokerWide,
		httpx.Handler{Serve: serve, Body: *new(B), Response: &wire.MembershipChanged{}},
		httpx.Steers|httpx.Strict|httpx.OptionalBody|httpx.NullBody, httpx.Params("timeoutMs:integer"),
		httpx.TraitsFunc(membershipTraits), httpx.Audit{Action: action})
}

type learnerBody struct {
	ID      memberID       `json:"id"`
	Address string         `json:"raft"`
	HTTP    jsonscan.Value `json:"http,omitempty" schema:"string"` // unused: members forward over the peer port
}

var _ = addChange("POST /api/v1/system/raft/membership/learners", "cluster.add", addLearner)

func addLearner(r *httpx.Request, body *learnerBody, invalid error) {
	if invalid == nil && (body.ID == 0 || body.Address == "") {
		invalid = errors.New("id and raft are required")
	}
	details := map[string]any{"id": body.ID, "raft": httpx.ShortDetail(body.Address)}
	changeCluster(r, invalid, details, func(ctx context.Context, n httpx.Node) error {
		return n.AddLearner(ctx, uint64(body.ID), body.Address)
	})
}

type promoteBody struct {
	IDs   memberIDs `json:"ids"`
	Force bool      `json:"force,omitempty"`
}

var _ = addChange("POST /api/v1/system/raft/membership/promote", "cluster.promote", promoteLearners)

func promoteLearners(r *httpx.Request, body *promoteBody, invalid error) {
	if invalid == nil && len(body.IDs) == 0 {
		invalid = errors.New("ids must name at least one learner")
	}
	changeCluster(r, invalid, map[string]any{"ids": fmt.Sprint(body.IDs), "force": body.Force},
		func(ctx context.Context, n httpx.Node) error { return n.Promote(ctx, body.IDs, body.Force) })
}

type votersBody struct {
	Voters memberIDs `json:"voters"`
}

var _ = addChange("PUT /api/v1/system/raft/membership/voters", "cluster.voters", setVoters)

func setVoters(r *httpx.Request, body *votersBody, invalid error) {
	if invalid == nil && body.Voters == nil {
		invalid = errors.New("voters is required")
	}
	changeCluster(r, invalid, map[string]any{"voters": fmt.Sprint(body.Voters)},
		func(ctx context.Context, n httpx.Node) error { return n.SetVoters(ctx, body.Voters) })
}

var _ = addChange("DELETE /api/v1/system/raft/membership/members/:id", "cluster.remove", removeMember)

func removeMember(r *httpx.Request, _ *struct{}, invalid error) {
	var id uint64
	invalid = errors.Join(invalid, readMemberID("the id in the path", r.Param("id"), &id))
	changeCluster(r, invalid, map[string]any{"id": id},
		func(ctx context.Context, n httpx.Node) error { return n.Remove(ctx, id) })
}

type transferBody struct {
	ID memberID `json:"id,omitempty"`
}

var _ = addChange("POST /api/v1/system/raft/membership/transfer", "cluster.transfer", transferLead)

// transferLead records the transfer beforehand, with an uncertain outcome, because a transfer retires the
// broker that keeps the audit trail.
func transferLead(r *httpx.Request, body *transferBody, invalid error) {
	id := uint64(body.ID)
	changeCluster(r, invalid, nil, func(ctx context.Context, n httpx.Node) error {
		details := map[string]any{}
		if id != 0 {
			details["id"] = id
		}
		if slices.ContainsFunc(n.Status().Members, func(m cluster.MemberStatus) bool {
			return m.Voter && m.Reachable && !m.Local && (id == 0 || id == m.ID)
		}) {
			if err := r.AuditSteering(ctx, details, true); err != nil {
				return err
			}
		}
		return n.Transfer(ctx, id)
	})
}

var _ = addChange("POST /api/v1/system/raft/membership/upgrade", "cluster.upgrade", upgradeCluster)

func upgradeCluster(r *httpx.Request, _ *struct{}, invalid error) {
	details := map[string]any{"clusterVersion": cluster.MaxVersion}
	changeCluster(r, invalid, details, func(ctx context.Context, n httpx.Node) error {
		err := n.Upgrade(ctx)
		if b := r.Server.Serving(); b != nil && err == nil {
			b.Timers.AddHashesNow()
		}
		return err
	})
}

// changeCluster makes a change unless the request is invalid, and responds. It records details in
// the audit trail, unless they are nil or nothing has changed.
func changeCluster(r *httpx.Request, invalid error, details map[string]any, change func(context.Context, httpx.Node) error) {
	m := r.Server.Member.Load()
	if m == nil {
		invalid = errors.New(`this broker is a single node: "queend cluster init" makes it the first member of a cluster`)
	}
	if invalid != nil {
		refuseChange(r, &cluster.ChangeError{Code: cluster.CodeBadRequest, Text: invalid.Error()})
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.TimeLeft(httpx.MaxDeadline))
	defer cancel()
	before := membershipOf(m.Status())
	err := change(ctx, m.Node)
	after := membershipOf(m.Status())
	changed := before.Version != after.Version || !slices.Equal(before.Voters, after.Voters) || !slices.Equal(before.Learners, after.Learners)
	refusal, _ := errors.AsType[*cluster.ChangeError](err)
	switch {
	case details == nil:
	case err == nil && changed:
		err = r.AuditSteering(ctx, details, false)
	case refusal != nil && (changed || refusal.Code == cluster.CodeTimeout):
		cancel()                                // an error response promises nothing, and does not wait for the entry
		_ = r.AuditSteering(ctx, details, true) //nolint:errcheck // as above
	}
	if err != nil {
		refuseChange(r, err)
		return
	}
	r.Respond(fasthttp.StatusOK, wire.MembershipChanged{OK: true, Membership: after})
}

func changeTimeout(r *httpx.Request) (time.Duration, error) {
	const usual = 30 * time.Second
	ms, ok := httpx.ParseInteger(string(r.Query.Args.Peek("timeoutMs")))
	switch {
	case !r.Query.Has("timeoutMs"):
		return usual, nil
	case !ok || ms <= 0:
		return usual, errors.New("timeoutMs must be a whole number above 0")
	}
	return time.Duration(min(ms, httpx.MaxDeadline.Milliseconds())) * time.Millisecond, nil
}

func readMemberID(key, text string, into *uint64) (err error) {
	if *into, err = strconv.ParseUint(text, 10, 63); err != nil || *into == 0 {
		return fmt.Errorf("%s must be a member's id, a whole number above 0", key)
	}
	return nil
}

type memberID uint64

func (id *memberID) Decode(f httpx.Field) error {
	return readMemberID(f.Key, string(f.Value.Raw), (*uint64)(id))
}

type memberIDs []uint64

func (ids *memberIDs) Decode(f httpx.Field) error {
	const most = 32
	if f.Value.Kind != jsonscan.Array {
		return fmt.Errorf("%s must be an array", f.Key)
	}
	*ids = memberIDs{}
	tooMany := fmt.Errorf("%s may have at most %d elements", f.Key, most)
	return httpx.ReadArray(new(f.Value.Scanner()), most, tooMany, func(i int, v jsonscan.Value) error {
		*ids = append(*ids, 0)
		return readMemberID(fmt.Sprintf("%s[%d]", f.Key, i), string(v.Raw), &(*ids)[i])
	})
}

// membershipTraits gives the membership routes their timeout and their shape of errors.
func membershipTraits(r *httpx.Request) httpx.Traits {
	timeout, _ := changeTimeout(r) //nolint:errcheck // the handler reports it
	return httpx.Traits{Timeout: timeout, Refuse: refuseChange}
}

// refuseChange writes the error response. Two codes have other names on these routes. Request.Code
// keeps the usual ones, by which a member decides whether to dispatch the request again.
func refuseChange(r *httpx.Request, err error) {
	status, code, text := fasthttp.StatusConflict, "", err.Error()
	if refusal, ok := errors.AsType[*cluster.ChangeError](err); ok {
		code = string(refusal.Code)
	} else {
		status, code, text = r.Classify(err, "membership")
	}
	if status == fasthttp.StatusBadRequest {
		code = string(cluster.CodeBadRequest)
	}
	r.Code = code
	switch code {
	case string(cluster.CodeBadRequest), string(cluster.CodeNotAMember), string(cluster.CodeNotALearner):
		status = fasthttp.StatusBadRequest
	case string(cluster.CodeTimeout):
		status = fasthttp.StatusGatewayTimeout
	case string(cluster.CodeNotLeader), string(engine.CodeNoLeader):
		r.SetHeader("Retry-After", "1")
		status, code, r.Code = fasthttp.StatusServiceUnavailable, "leader_unreachable", string(engine.CodeNoLeader)
	case string(engine.CodeOutcomeUnknown):
		status, code = fasthttp.StatusConflict, string(cluster.CodeLeaderChanged)
	}
	respondRefused(r, status, code, text)
}

func respondRefused(r *httpx.Request, status int, code, text string) {
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = httpx.AppendText(append(dst, `{"ok":false`...), "code", code)
		return append(httpx.AppendText(dst, "error", text), '}')
	})
}
