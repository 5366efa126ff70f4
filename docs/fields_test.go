package docs

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"queend/internal/state"
)

// openAPI is the part of api/openapi.json that the manual is compared with. The tests of package api keep
// that document equal to the code.
type openAPI struct {
	Paths      map[string]map[string]operation
	Components struct{ Schemas map[string]*schema }
}

type operation struct {
	Parameters  []struct{ Name, In string }
	RequestBody content
	Responses   map[string]content
}

type content struct {
	Content map[string]struct{ Schema *schema }
}

func (c content) schema() *schema { return c.Content["application/json"].Schema }

type schema struct {
	Ref                  string `json:"$ref"`
	Properties           map[string]*schema
	AdditionalProperties json.RawMessage // a schema or a boolean
	Items                *schema
	AllOf, OneOf, AnyOf  []*schema
	Enum                 []any
}

func readOpenAPI(t *testing.T) *openAPI {
	t.Helper()
	var d openAPI
	if err := json.Unmarshal([]byte(read(t, "../api/openapi.json")), &d); err != nil {
		t.Fatal(err)
	}
	return &d
}

// routes returns the operations by names such as "GET /api/v1/pop/queue/:queue".
func (d *openAPI) routes() map[string]operation {
	found := map[string]operation{}
	for path, methods := range d.Paths {
		for method, o := range methods {
			found[strings.ToUpper(method)+" "+strings.NewReplacer("{", ":", "}", "").Replace(path)] = o
		}
	}
	return found
}

// names returns the fields of the schemas at any depth, and the values of their enumerations.
func (d *openAPI) names(t *testing.T, todo ...*schema) map[string]bool {
	found, seen := map[string]bool{}, map[*schema]bool{nil: true}
	for ; len(todo) > 0; todo = todo[1:] {
		s := todo[0]
		if seen[s] {
			continue
		}
		seen[s] = true
		todo = slices.Concat(todo, s.AllOf, s.OneOf, s.AnyOf)
		todo = append(todo, s.Items, d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")])
		for name, field := range s.Properties {
			found[name] = true
			todo = append(todo, field)
		}
		for _, value := range s.Enum {
			if text, ok := value.(string); ok {
				found[text] = true
			}
		}
		if strings.HasPrefix(string(s.AdditionalProperties), "{") {
			var values schema
			if err := json.Unmarshal(s.AdditionalProperties, &values); err != nil {
				t.Fatal(err)
			}
			todo = append(todo, &values)
		}
	}
	return found
}

// requestNames returns the query parameters of an operation and the names in its body.
func (d *openAPI) requestNames(t *testing.T, o operation) map[string]bool {
	found := d.names(t, o.RequestBody.schema())
	for _, p := range o.Parameters {
		if p.In == "query" {
			found[p.Name] = true
		}
	}
	return found
}

func (d *openAPI) allNames(t *testing.T, o operation) map[string]bool {
	found := d.requestNames(t, o)
	for _, response := range o.Responses {
		maps.Copy(found, d.names(t, response.schema()))
	}
	return found
}

const apiPage = "reference/api.md"

// routeText is what api.md says under the heading of a route, and in the introductions that apply to it.
type routeText struct{ own, shared string }

func routeTexts(t *testing.T) map[string]routeText {
	routeHeading := regexp.MustCompile("^### `([A-Z]+ /[^`]*)`")
	page := read(t, apiPage)
	conventions := sections(page)["conventions"]
	texts, introduction := map[string]routeText{}, ""
	for _, section := range splitAtHeadings(page) {
		m := routeHeading.FindStringSubmatch(section)
		switch {
		case m != nil:
			texts[strings.ReplaceAll(m[1], "*", ":")] = routeText{section[len(m[0]):], conventions + introduction}
		case strings.HasPrefix(section, "## "):
			introduction = section
		default:
			introduction += section
		}
	}
	return texts
}

// linkedWords returns the code words of the page or section that a link in api.md names.
func linkedWords(t *testing.T, file, anchor string) map[string]bool {
	target := read(t, linkTarget(apiPage, file))
	if anchor != "" {
		target = sections(target)[anchor[1:]]
	}
	return codeWords(target)
}

// codeWords returns the words in the code spans and code blocks of a text.
func codeWords(text string) map[string]bool {
	code := strings.Join(append(codeBlock.FindAllString(text, -1), codeSpans(text)...), " ")
	return setOf(regexp.MustCompile(`\w+`).FindAllString(code, -1))
}

func TestEveryRouteIsInAPI(t *testing.T) {
	page, code := maps.Keys(routeTexts(t)), maps.Keys(readOpenAPI(t).routes())
	compare(t, "api.md", setOf(slices.Collect(page)), "the table of routes", setOf(slices.Collect(code)))
}

func TestAPINamesEveryParameterAndFieldOfARequest(t *testing.T) {
	d, texts := readOpenAPI(t), routeTexts(t)
	linked := map[string]map[string]bool{} // Many routes link to the same long pages.
	for route, o := range d.routes() {
		page := codeWords(texts[route].own + texts[route].shared)
		for _, m := range link.FindAllStringSubmatch(texts[route].own+texts[route].shared, -1) {
			if linked[m[0]] == nil {
				linked[m[0]] = linkedWords(t, m[1], m[2])
			}
			maps.Copy(page, linked[m[0]])
		}
		reportMissing(t, route, d.requestNames(t, o), "its text in api.md", page)
	}
}

// For other routes, the manual leaves the obvious fields of a response to openapi.json.
var responsesInFull = []string{
	"POST /api/v1/push",
	"GET /api/v1/pop/queue/:queue",
	"POST /api/v1/ack",
	"POST /api/v1/lease/:leaseId/extend",
	"GET /api/v1/consumer-groups/:group/queues/:queue/diagnosis",
	"GET /api/v1/consumer-groups/:group/queues/:queue/partitions",
	"GET /api/v1/leases",
	"GET /api/v1/workers",
	"GET /api/v1/audit",
}

func TestAPINamesEveryFieldOfTheMainResponses(t *testing.T) {
	d, texts := readOpenAPI(t), routeTexts(t)
	for _, route := range responsesInFull {
		responses := d.routes()[route].Responses
		code := d.names(t, responses["200"].schema(), responses["201"].schema())
		if len(code) == 0 {
			t.Errorf("%s has no response", route)
		}
		page := codeWords(texts[route].own + texts[route].shared)
		reportMissing(t, "the response to "+route, code, "its text in api.md", page)
	}
}

// otherWords are the words in the text of a route that look like fields, but are values that openapi.json
// does not list, fields of other routes, or fields that the route refuses.
var otherWords = map[string]string{
	"POST /api/v1/configure":                                      "from merge",
	"GET /api/v1/resources/queues/:queue/partitions":              "name recent",
	"GET /api/v1/consumer-groups/:group/queues/:queue/partitions": "age name",
	"GET /api/v1/backlog":                                         "age autoAck dlq failed name worst",
	"GET /api/v1/kv/:ns/:key":                                     "get",
	"PUT /api/v1/kv/:ns/:key":                                     "put",
	"DELETE /api/v1/kv/:ns/:key":                                  "delete",
	"GET /api/v1/resources/timers/:queue":                         "due key",
	"GET /api/v1/status/analytics":                                "day hour minute",
	"POST /internal/backup":                                       "kept retry storage_unavailable",
	"POST /internal/import":                                       "maintenance subscriptionTimestamp",

	"POST /internal/export/jobs": "cancelled completed deadLettered dropped expired failed held log lost named " +
		"suspended postponed progress reopened replayed skipped superseded timerCancelled",
}

// fieldInSpan matches a code span that is one name, a name with a value, or a name in a JSON object.
var fieldInSpan = regexp.MustCompile(`^([a-z]\w*)(?:=\w+)?$|(?:^|[{,])"(\w+)"`)

func fieldsIn(text string) map[string]bool {
	found := map[string]bool{}
	for _, span := range codeSpans(text) {
		for _, m := range fieldInSpan.FindAllStringSubmatch(span, -1) {
			found[m[1]+m[2]] = true
		}
	}
	return found
}

func TestTheFieldsInTheTextOfARouteExist(t *testing.T) {
	d := readOpenAPI(t)
	routes := d.routes()
	for route, text := range routeTexts(t) {
		code := d.allNames(t, routes[route])
		maps.Copy(code, setOf(strings.Fields(otherWords[route])))
		for _, o := range state.OptionTable {
			code[o.Name] = true
		}
		reportMissing(t, "the text of "+route, fieldsIn(text.own), "its operation in openapi.json", code)
	}
}

func TestTheFieldsInTheTablesOfEveryPageExist(t *testing.T) {
	d, code := readOpenAPI(t), map[string]bool{}
	for _, o := range d.routes() {
		maps.Copy(code, d.allNames(t, o))
	}
	for _, path := range pages(t) {
		named := column(read(t, path), 0, "Field", "Parameter")
		reportMissing(t, path, fieldsIn(named), "openapi.json", code)
	}
}

func TestTheTablesOfAPushAreComplete(t *testing.T) {
	d, page := readOpenAPI(t), read(t, "guide/queues-and-partitions.md")
	items := d.names(t, d.Components.Schemas["PushedItem"])
	compare(t, "the table of items", fieldsIn(column(page, 0, "Field of an item")), "a push", items)
	statuses := d.names(t, d.Components.Schemas["PushResult"].Properties["status"])
	compare(t, "the table of statuses", fieldsIn(column(page, 0, "`status`")), "a push", statuses)
}

func TestTheRoutesThatPagesNameExist(t *testing.T) {
	var patterns []string
	for route := range readOpenAPI(t).routes() {
		route = strings.Replace(route, " /api/v1", " (/api/v1)?", 1)
		patterns = append(patterns, regexp.MustCompile(`:\w+`).ReplaceAllString(route, `[^/]+`))
	}
	isRoute := regexp.MustCompile(`^(` + strings.Join(patterns, "|") + `)$`)
	mention := regexp.MustCompile(`^(?:GET|POST|PUT|DELETE) /[^ ?…]*`)
	outsideOpenAPI := []string{"GET /", "GET /assets/", "POST /"} // the console, and the SQS API
	for _, path := range pages(t) {
		for _, span := range codeSpans(read(t, path)) {
			route := mention.FindString(span)
			if route != "" && !isRoute.MatchString(route) && !slices.Contains(outsideOpenAPI, route) {
				t.Errorf("%s names %s, which is no route", path, route)
			}
		}
	}
}

// programSource returns all Go files that are not tests as one text.
func programSource(t *testing.T) string {
	var source strings.Builder
	for path, text := range sources(t, ".go") {
		if !strings.HasSuffix(path, "_test.go") {
			source.WriteString(text)
		}
	}
	return source.String()
}

func TestTheTableOfCausesIsComplete(t *testing.T) {
	page := fieldsIn(column(read(t, "operate/stuck-queues.md"), 0, "`cause`"))
	compare(t, "stuck-queues.md", page, "the diagnosis", setOf(submatches(` Cause = "(\w+)"`, programSource(t))))
}

func TestTheTablesOfErrorsHaveTheCodesOfTheBroker(t *testing.T) {
	source := programSource(t)
	listed := fieldsIn(column(read(t, apiPage), 1, "Status"))
	reportMissing(t, "api.md", listed, "the code", setOf(submatches(`"([a-z_]+)"`, source)))
	for _, page := range []string{"rules/kv-rules.md", "rules/ephemeral-rules.md"} {
		maps.Copy(listed, fieldsIn(column(read(t, page), 1, "Status")))
	}
	declared := setOf(submatches(`ErrorCode = "(\w+)"`, source))
	if len(declared) == 0 {
		t.Fatal("the code declares no ErrorCode")
	}
	reportMissing(t, "the code", declared, "the tables of errors", listed)
}
