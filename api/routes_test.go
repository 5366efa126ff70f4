package api

import (
	"os"
	"strings"
	"testing"

	"queend/api/internal/httpx"
)

func TestEveryRouteDeclaresItsScopingAndHasACase(t *testing.T) {
	declared := map[string]bool{}
	for _, r := range routes() {
		if declared[r.Name()] {
			t.Errorf("%s is declared twice", r.Name())
		}
		declared[r.Name()] = true
		if r.Scoping == httpx.Undeclared {
			t.Errorf("%s does not declare its scoping", r.Name())
		}
		switch c := routeCases[r.Name()]; {
		case c.level == "" || c.scope == 0 || c.doc.id == "":
			t.Errorf("%s needs a level, a scope and an id in routeCases", r.Name())
		case strings.Contains(r.Pattern, "/:queue") && c.scope != refusesOther:
			t.Errorf("%s names a queue, so it must refuse those of others", r.Name())
		}
	}
	for name := range routeCases {
		if !declared[name] {
			t.Errorf("%s is in routeCases and no route", name)
		}
	}
}

func TestEveryChangingRouteIsAuditedOrExempt(t *testing.T) {
	page, err := os.ReadFile("../docs/operate/audit.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range routes() {
		audited, exempt := r.Audit != httpx.Audit{}, routeCases[r.Name()].unaudited != ""
		changes := r.Method != "GET" || r.Level == httpx.ReadWrite || r.Level == httpx.WriteOnly
		if changes && audited == exempt {
			t.Errorf("%s must either declare an Audit or be unaudited in routeCases", r.Name())
		}
		for _, action := range r.Audit.Names() {
			if !strings.Contains(string(page), "`"+action+"`") {
				t.Errorf("docs/operate/audit.md does not list the action %q", action)
			}
		}
	}
}

func TestEveryStrictRouteRefusesAnUnknownParameter(t *testing.T) {
	h := served(t)
	for _, r := range routes() {
		if !r.Is(httpx.Strict) {
			continue
		}
		got := h.do(r.Method, strings.ReplaceAll(r.Pattern, ":", "")+"?unknown=1", "{}")
		if got.status != 400 || !strings.Contains(got.body, "unknown: not known to this route") {
			t.Errorf("%s: %d %s", r.Name(), got.status, got.body)
		}
	}
}
