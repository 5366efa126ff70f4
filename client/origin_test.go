package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
)

func TestNoCallTakesTheSuccessOfAProxyForTheBrokers(t *testing.T) {
	for _, body := range []string{"", "{}", `{"status":"maintenance"}`, `{"success":true,"id":"7"}`, "<html>"} {
		for _, verbatim := range []bool{false, true} {
			c := answering(t, func(w http.ResponseWriter, _ *http.Request) {
				if body == "" {
					w.WriteHeader(http.StatusNoContent)
					return
				}
				http.Error(w, body, http.StatusOK)
			})
			c.verbatim, c.attempts = verbatim, 1
			f := func(_ any, err error) {
				t.Helper()
				failure, _ := errors.AsType[*Error](err)
				assert.Check(t, failure != nil && failure.Foreign, "%q: %v", body, err)
				assert.Check(t, verbatim || errors.Is(err, ErrOutcomeUnknown), "%q: %v", body, err)
			}
			ctx, s := t.Context(), Subscription{"q", "g"}
			f(nil, c.Release(ctx, "lease"))
			f(nil, c.DeleteDeadLetter(ctx, "id"))
			f(c.ReplayDeadLetter(ctx, "id", Destination{}))
			f(c.Extend(ctx, "lease", time.Minute))
			f(c.Push(ctx, output().Items))
			f(c.Ack(ctx, Ack{TransactionID: "a"}))
			f(c.Commit(ctx, output()))
			f(c.DeleteGroup(ctx, "g"))
			f(c.Pause(ctx, s, time.Minute))
			f(c.SetFlow(ctx, s, FlowPolicy{}))
			f(c.UpgradeCluster(ctx))
			f(c.CancelJob(ctx, jobRef("a")))
			f(c.RetryJob(ctx, jobRef("a")))
			f(c.SetJobProgress(ctx, jobRef("a"), "lease", 1))
			f(c.Call(ctx, http.MethodPut, api("kv", "n", "k"), nil, nil))
			f(c.Call(ctx, http.MethodPost, "/internal/export/jobs", nil, nil))
		}
	}
}

func TestEachRouteHasAMemberThatShowsItsOrigin(t *testing.T) {
	type schema struct {
		Ref      string `json:"$ref"`
		Type     any
		Required []string
	}
	var document struct {
		Paths map[string]map[string]struct {
			Responses map[string]struct {
				Content map[string]struct{ Schema schema }
			}
		}
		Components struct{ Schemas map[string]schema }
	}
	text, err := os.ReadFile("../api/openapi.json")
	assert.NilError(t, err)
	assert.NilError(t, json.Unmarshal(text, &document))
	assert.Assert(t, len(document.Paths) > 0)
	for route, methods := range document.Paths {
		if strings.HasPrefix(route, api()+"/") && !strings.HasSuffix(route, ".json") {
			page := response{status: http.StatusOK, body: []byte("<html>")}
			assert.Check(t, page.checkOrigin(http.MethodGet, route) != nil, "%s is not checked", route)
		}
		for method, operation := range methods {
			responses := operation.Responses
			content := responses["200"].Content["application/json"].Schema
			created := responses["201"].Content["application/json"].Schema
			name := path.Base(cmp.Or(content.Ref, created.Ref))
			body := `{"` + strings.Join(document.Components.Schemas[name].Required, `":0,"`) + `":0}`
			if content.Type == "array" || created.Type == "array" {
				body = "[]"
			} else if len(document.Components.Schemas[name].Required) == 0 {
				continue // it has several shapes
			}
			reply := response{status: http.StatusOK, body: []byte(body)}
			assert.Check(t, reply.checkOrigin(strings.ToUpper(method), route), "%s %s", method, route)
		}
	}
}
