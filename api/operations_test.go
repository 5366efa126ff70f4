package api

import (
	"cmp"
	"reflect"
	"strconv"
	"strings"

	"queend/api/internal/httpx"
)

// operation has what openapi.json says of a route beyond its declaration and docs/reference/api.md. A handler
// that takes and returns structs needs only the id.
type operation struct {
	id     string      // operationId, which generated clients use as a method name
	body   any         // value of the type of a body that is decoded by hand
	loose  bool        // that body may be left out
	ok     any         // value of the type of a successful response that is written by hand
	status int         // status of a success; 0 means 200
	also   map[int]any // other responses by status; a nil one has no body
	failed any         // shape of error responses; nil means refusal, or that of the route's Family
	media  mediaOf     // of the response
}

// mediaOf is a media type; "" is JSON.
type mediaOf string

// roleWords are the roles that reach a level, and the word that docs/reference/api.md
// has for it.
var roleWords = map[httpx.Level]struct {
	word  string
	roles []string
}{
	httpx.Public:    {"public", nil},
	httpx.AnyToken:  {"any", []string{}},
	httpx.ReadOnly:  {"read", []string{"read-only", "read-write", "admin"}},
	httpx.WriteOnly: {"write", []string{"write-only", "read-write", "admin"}},
	httpx.ReadWrite: {"work", []string{"read-write", "admin"}},
	httpx.AdminOnly: {"admin", []string{"admin"}},
}

// operation describes one route.
func (s *schemas) operation(r *httpx.Route, o *operation, text routeText) map[string]any {
	s.t.Helper()
	roles := roleWords[r.Level]
	if text.role != roles.word {
		s.t.Errorf("%s: docs/reference/api.md says [%s], but the route means [%s]", r.Name(), text.role, roles.word)
	}
	out := map[string]any{"operationId": o.id, "description": text.about, "tags": []string{text.section}}
	if r.Level == httpx.Public {
		out["security"] = []any{}
	} else {
		out["security"] = []any{map[string]any{"token": []any{}}}
		out["x-roles"] = roles.roles
	}
	parameters := []any{}
	for _, m := range pathParameter.FindAllStringSubmatch(r.Pattern, -1) {
		parameters = append(parameters, map[string]any{"name": m[1], "in": "path", "required": true, "schema": map[string]any{"type": "string"}})
	}
	for field := range strings.FieldsSeq(string(r.Params)) {
		name, kind, _ := strings.Cut(field, ":")
		schema := map[string]any{"type": cmp.Or(kind, "string")}
		if kind == "time" {
			schema = map[string]any{"type": "string"} // a date alone is one too
		}
		if name == "action" {
			schema["enum"] = httpx.ActionsOf(routes())
		}
		parameters = append(parameters, map[string]any{"name": name, "in": "query", "schema": schema})
	}
	if len(parameters) > 0 {
		out["parameters"] = parameters
	}
	s.byHand = o.body != nil
	if o.body == nil && reflect.TypeOf(r.Body) != reflect.TypeFor[struct{}]() {
		o.body = r.Body
	}
	if o.body != nil {
		s.inRequest = true
		loose := o.loose || r.Is(httpx.OptionalBody) && s.fields(reflect.TypeOf(o.body))["required"] == nil
		out["requestBody"] = map[string]any{"required": !loose, "content": s.content("", o.body)}
		s.inRequest = false
	}
	if response := reflect.TypeOf(r.Response); response != nil && response.Kind() == reflect.Pointer {
		o.ok = reflect.Zero(response.Elem()).Interface()
	}
	if o.ok == nil && !r.Is(httpx.Upgrades) {
		s.t.Errorf("%s writes its response by hand, so routeCases must give its type", r.Name())
	}
	if r.Family != "" {
		o.failed = rejection{}
	}
	out["responses"] = s.responses(o)
	return out
}

type unauthorized struct {
	Error string `json:"error"`
	Hint  string `json:"hint,omitempty"`
}

type forbidden struct {
	Error string   `json:"error"`
	Code  string   `json:"code,omitempty" enum:"cross_site foreign_host forbidden forbidden_queue timer_horizon_exceeded"`
	Roles []string `json:"requiredRoles,omitempty"`
	// Of a limit on the key-value store or on timers.
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
}

func (s *schemas) responses(o *operation) map[string]any {
	status := cmp.Or(o.status, 200)
	if o.failed == nil {
		o.failed = refusal{}
	}
	out := map[string]any{
		strconv.Itoa(status): s.response("As asked.", o.media, o.ok),
		"default":            s.response("Refused: see the table of errors.", "", o.failed),
		"401":                s.response("The token is missing or invalid.", "", unauthorized{}),
		"403":                s.response("The token lacks the role or the queue, or a web page may not ask.", "", forbidden{}),
	}
	for status, resp := range o.also {
		text := "Not now."
		switch status {
		case 204, 404:
			text = "There is none."
		case 304:
			text = "It has not changed."
		}
		out[strconv.Itoa(status)] = s.response(text, "", resp)
	}
	return out
}

func (s *schemas) response(text string, media mediaOf, resp any) map[string]any {
	if resp == nil {
		return map[string]any{"description": text}
	}
	return map[string]any{"description": text, "content": s.content(media, resp)}
}

func (s *schemas) content(media mediaOf, value any) map[string]any {
	if media == "" {
		return map[string]any{"application/json": map[string]any{"schema": s.of(reflect.TypeOf(value))}}
	}
	schema := map[string]any{"type": "string"}
	if media != "text/plain" {
		schema["format"] = "binary"
	}
	return map[string]any{string(media): map[string]any{"schema": schema}}
}
