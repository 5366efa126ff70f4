package admin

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
	"queend/broker"
	"queend/internal/cluster"
)

// MembershipChanged is the response to a change of the cluster.
type MembershipChanged struct {
	OK         bool       `json:"ok"`
	Membership membership `json:"membership"`
}

const changeParams httpx.Params = "timeoutMs:integer"

var _ = Routes.Add("POST /api/v1/system/raft/membership/learners", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(addLearner), httpx.Steers, httpx.TraitsFunc(membershipTraits), changeParams,
	httpx.Audit{Action: "cluster.add"})

func addLearner(r *httpx.Request) {
	var id uint64
	var address string
	err := readChange(r, []string{"id", "raft", "http"}, func(key string, v jsonscan.Value) error {
		switch key {
		case "id":
			return readMemberID(key, string(v.Raw), &id)
		case "raft":
			return httpx.ReadText(key, v, &address)
		}
		return nil // members forward over the peer port, so they need no HTTP address
	})
	if err == nil && (id == 0 || address == "") {
		err = errors.New("id and raft are required")
	}
	changeCluster(r, err, map[string]any{"id": id, "raft": httpx.ShortDetail(address)}, func(ctx context.Context, n httpx.Node) error {
		return n.AddLearner(ctx, id, address)
	})
}

var _ = Routes.Add("POST /api/v1/system/raft/membership/promote", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(promoteLearners), httpx.Steers, httpx.TraitsFunc(membershipTraits), changeParams,
	httpx.Audit{Action: "cluster.promote"})

func promoteLearners(r *httpx.Request) {
	var ids []uint64
	var force bool
	err := readChange(r, []string{"ids", "force"}, func(key string, v jsonscan.Value) error {
		if key == "force" {
			return httpx.ReadBool(key, v, &force)
		}
		return readMemberIDs(key, v, &ids)
	})
	if err == nil && len(ids) == 0 {
		err = errors.New("ids must name at least one learner")
	}
	changeCluster(r, err, map[string]any{"ids": fmt.Sprint(ids), "force": force}, func(ctx context.Context, n httpx.Node) error {
		return n.Promote(ctx, ids, force)
	})
}

var _ = Routes.Add("PUT /api/v1/system/raft/membership/voters", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(setVoters), httpx.Steers, httpx.TraitsFunc(membershipTraits), changeParams,
	httpx.Audit{Action: "cluster.voters"})

func setVoters(r *httpx.Request) {
	var ids []uint64
	err := readChange(r, []string{"voters"}, func(key string, v jsonscan.Value) error { return readMemberIDs(key, v, &ids) })
	if err == nil && ids == nil {
		err = errors.New("voters is required")
	}
	changeCluster(r, err, map[string]any{"voters": fmt.Sprint(ids)}, func(ctx context.Context, n httpx.Node) error {
		return n.SetVoters(ctx, ids)
	})
}

var _ = Routes.Add("DELETE /api/v1/system/raft/membership/members/:id", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(removeMember), httpx.Steers, httpx.TraitsFunc(membershipTraits), changeParams,
	httpx.Audit{Action: "cluster.remove"})

func removeMember(r *httpx.Request) {
	var id uint64
	err := errors.Join(readChange(r, nil, nil), readMemberID("the id in the path", r.Param("id"), &id))
	changeCluster(r, err, map[string]any{"id": id}, func(ctx context.Context, n httpx.Node) error { return n.Remove(ctx, id) })
}

var _ = Routes.Add("POST /api/v1/system/raft/membership/transfer", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(transferLead), httpx.Steers, httpx.TraitsFunc(membershipTraits), changeParams,
	httpx.Audit{Action: "cluster.transfer"})

// transferLead records the transfer beforehand, with an uncertain outcome, because a transfer retires the
// broker that keeps the audit trail.
func transferLead(r *httpx.Request) {
	var id uint64
	err := readChange(r, []string{"id"}, func(key string, v jsonscan.Value) error { return readMemberID(key, string(v.Raw), &id) })
	changeCluster(r, err, nil, func(ctx context.Context, n httpx.Node) error {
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

var _ = Routes.Add("POST /api/v1/system/raft/membership/upgrade", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Plain(upgradeCluster), httpx.Steers, httpx.TraitsFunc(membershipTraits), changeParams,
	httpx.Audit{Action: "cluster.upgrade"})

func upgradeCluster(r *httpx.Request) {
	details := map[string]any{"clusterVersion": cluster.MaxVersion}
	changeCluster(r, readChange(r, nil, nil), details, func(ctx context.Context, n httpx.Node) error { return n.Upgrade(ctx) })
}

// changeCluster makes a change unless the request is invalid, and responds. It records details in
// the audit trail, unless they are nil or nothing has changed.
func changeCluster(r *httpx.Request, invalid error, details map[string]any, change func(context.Context, httpx.Node) error) {
	m := r.Server.Member.Load()
	if m == nil {
		invalid = errors.New(`this broker is a single node: "queend cluster init" makes it the first member of a cluster`)
	}
	if !withoutTenant(r) {
		return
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
	r.Respond(fasthttp.StatusOK, MembershipChanged{true, after})
}

// readChange reads an optional body with only the named members. A null counts as absent.
func readChange(r *httpx.Request, names []string, field func(key string, v jsonscan.Value) error) error {
	if _, err := changeTimeout(r); err != nil {
		return err
	}
	return r.ExactRequest(names, field)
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

func readMemberIDs(key string, v jsonscan.Value, into *[]uint64) error {
	const most = 32
	if v.Kind != jsonscan.Array {
		return fmt.Errorf("%s must be an array", key)
	}
	*into = []uint64{}
	s := v.Scanner()
	return s.Array(func(i int) error {
		v, err := s.Value()
		if err != nil {
			return err
		}
		if i == most {
			return fmt.Errorf("%s may have at most %d elements", key, most)
		}
		*into = append(*into, 0)
		return readMemberID(fmt.Sprintf("%s[%d]", key, i), string(v.Raw), &(*into)[i])
	})
}

// membershipTraits gives the membership routes their timeout and their shape of errors.
func membershipTraits(r *httpx.Request) httpx.Traits {
	timeout, _ := changeTimeout(r) //nolint:errcheck // the handler reports it
	return httpx.Traits{Timeout: timeout, Refuse: refuseChange}
}

// withoutTenant responds 403 to a request for a tenant, and returns false then.
func withoutTenant(r *httpx.Request) bool {
	if r.Tenant != broker.DefaultTenant {
		r.Code = "forbidden"
		respondRefused(r, fasthttp.StatusForbidden, r.Code, "the cluster belongs to all tenants: send the request without x-queen-tenant")
	}
	return r.Tenant == broker.DefaultTenant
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
	switch r.Code = code; code {
	case string(cluster.CodeBadRequest), string(cluster.CodeNotAMember), string(cluster.CodeNotALearner):
		status = fasthttp.StatusBadRequest
	case string(cluster.CodeTimeout):
		status = fasthttp.StatusGatewayTimeout
	case string(cluster.CodeNotLeader), string(broker.CodeNoLeader):
		r.SetHeader("Retry-After", "1")
		status, code, r.Code = fasthttp.StatusServiceUnavailable, "leader_unreachable", string(broker.CodeNoLeader)
	case string(broker.CodeOutcomeUnknown):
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
