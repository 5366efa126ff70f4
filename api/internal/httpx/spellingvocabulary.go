package httpx

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// The code in spelling*.go recognizes an ignored member or query parameter as an attempt at one that its
// route has, and words the warning. It takes the names of each route from the OpenAPI document. It
// knows nothing of requests: the decoders say which names they have ignored.

// The places of a request that are not inside a member of its body. Any other place is called like
// the member that holds its object, or its array of objects.
const (
	topPlace   = ""
	queryPlace = "?"
)

// Vocabulary has the names that one route reads.
type Vocabulary struct {
	parameters []string
	places     []*place           // the query, and then those of the body, the outermost first
	longer     map[string]string  // routes that continue this one's path, by their last parameter
	habits     map[string]Warning // by folded name

	// Only for the routes in durableRoutes.
	durable *Vocabulary
	options *place // of an ephemeral queue
}

// durableRoutes has, for a route of ephemeral queues, the route that does the same with durable ones and has more names.
var durableRoutes = map[string]string{
	"POST /api/v1/ephemeral/push": "POST /api/v1/push",
	"GET /api/v1/ephemeral/pop":   "GET /api/v1/pop/queue/{queue}",
}

const configureEphemeral = "POST /api/v1/ephemeral/configure"

// place is the query, or one kind of object in a body.
type place struct {
	name   string
	phrase string // says where it is, such as `in each element of "items"`
	parent *place // nil for Top and Query
	words  []word
}

// HasParameter reports whether the route has a query parameter.
func (v *Vocabulary) HasParameter(name []byte) bool {
	return slices.ContainsFunc(v.parameters, func(known string) bool { return known == string(name) })
}

// HasBody reports whether the route reads a body.
func (v *Vocabulary) HasBody() bool { return len(v.places) > 1 }

// document is the part of an OpenAPI document that describes requests.
type document struct {
	Paths      map[string]map[string]operation
	Components struct{ Schemas map[string]json.RawMessage } // most describe responses, and are not parsed
}

type operation struct {
	Parameters  []struct{ Name, In string }
	RequestBody struct {
		Content map[string]struct{ Schema *schema }
	}
}

type schema struct {
	Ref        string `json:"$ref"`
	Items      *schema
	Properties map[string]*schema
	Required   []string
}

// LoadVocabulary returns the vocabulary of each route of an OpenAPI document, by keys such as
// "GET /api/v1/pop/queue/{queue}".
func LoadVocabulary(openAPI []byte) (map[string]*Vocabulary, error) {
	var d document
	if err := json.Unmarshal(openAPI, &d); err != nil {
		return nil, err
	}
	all := map[string]*Vocabulary{}
	for path, methods := range d.Paths {
		for method, o := range methods {
			route := strings.ToUpper(method) + " " + path
			v := &Vocabulary{longer: d.longerRoutes(method, path), habits: habitsOf(route)}
			v.addQuery(&o)
			if err := v.addBody(&d, o.RequestBody.Content["application/json"].Schema); err != nil {
				return nil, fmt.Errorf("%s %s: %w", method, path, err)
			}
			all[route] = v
		}
	}
	for route, v := range all {
		if v.durable = all[durableRoutes[route]]; v.durable != nil {
			v.options = all[configureEphemeral].find("options")
		}
	}
	return all, nil
}

func (d *document) longerRoutes(method, path string) map[string]string {
	longer := map[string]string{}
	for other, methods := range d.Paths {
		if _, ok := methods[method]; ok && strings.HasPrefix(other, path+"/") && strings.HasSuffix(other, "}") {
			name := other[strings.LastIndex(other, "{")+1 : len(other)-1]
			if longer[name] == "" || other < longer[name] {
				longer[name] = other
			}
		}
	}
	return longer
}

func (v *Vocabulary) addQuery(o *operation) {
	query := &place{name: queryPlace, phrase: "in the query"}
	for _, p := range o.Parameters {
		if p.In == "query" {
			v.parameters, query.words = append(v.parameters, p.Name), append(query.words, newWord(p.Name))
		}
	}
	v.places = append(v.places, query)
}

// addBody adds a place for each object with named members. Payloads, values and headers have none.
func (v *Vocabulary) addBody(d *document, body *schema) error {
	type pending struct {
		*place
		*schema
	}
	added := map[string]*schema{}
	for queue := []pending{{&place{name: topPlace, phrase: "at the top of the body"}, body}}; len(queue) > 0; queue = queue[1:] {
		p := queue[0].place
		object, err := d.objectOf(queue[0].schema)
		if err != nil {
			return err
		}
		if object == nil || reflect.DeepEqual(added[p.name], object) { // one kind of object may occur under the same name twice
			continue
		}
		v.places, added[p.name] = append(v.places, p), object
		for _, name := range slices.Sorted(maps.Keys(object.Properties)) {
			w, member := newWord(name), object.Properties[name]
			w.required = slices.Contains(object.Required, name)
			p.words = append(p.words, w)
			inner := &place{name: name, phrase: fmt.Sprintf("in %q", name), parent: p}
			if member.Items != nil {
				inner.phrase = fmt.Sprintf("in each element of %q", name)
			}
			queue = append(queue, pending{inner, member})
		}
	}
	return nil
}

// objectOf follows arrays and references to an object with named members. It returns nil if there is
// none.
func (d *document) objectOf(s *schema) (*schema, error) {
	switch {
	case s == nil || len(s.Properties) > 0:
		return s, nil
	case s.Ref == "":
		return d.objectOf(s.Items)
	}
	var target schema
	if err := json.Unmarshal(d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")], &target); err != nil {
		return nil, fmt.Errorf("%s: %w", s.Ref, err)
	}
	return d.objectOf(&target)
}
