package httpx

import (
	"slices"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"queend/api/internal/spelling"
	"queend/api/jsonscan"
	"queend/internal/base/where"
)

// Most routes ignore members and parameters that they do not know, and must keep doing so. A client
// that has misspelled one is told in a header instead. Decoders report each member that they skip to
// a Place, and Finish explains those that resemble a name of the route. A request that has no such
// member therefore pays nothing.

// warningHeader has one line for each warning.
const warningHeader = "X-Queen-Warning"

const (
	maxNotices     = 64   // different notices of one request that are examined
	maxWarnings    = 8    // of one response
	maxLoggedNames = 1000 // of one process
)

// Place is the kind of object in a body that a decoder is reading. The zero Place notes nothing.
type Place struct {
	request *Request
	name    string
}

// Top returns the place of the body's own members.
func (r *Request) Top() Place { return Place{r, spelling.Top} }

// In returns the place of the object, or the array of objects, that a member holds.
func (p Place) In(member string) Place { return Place{p.request, member} }

// notice is a name that has had no effect, or a warning about the value of a known name.
type notice struct {
	spelling.Ignored
	text string // of a warning about a value
}

// Ignore notes that a member has no effect. kind is that of its value, because null counts as absent.
func (p Place) Ignore(name string, kind jsonscan.Kind) {
	if p.request != nil && kind != jsonscan.Null && len(name) <= spelling.MaxNameBytes {
		p.note(name, "")
	}
}

// Warn adds a warning about the value of a member, unless the request is refused. text is printable ASCII.
func (p Place) Warn(name, text string) {
	if p.request != nil {
		p.note(name, text)
	}
}

// WarnOfFilter adds the warnings about a filter on a queue, or on all queues if that is "".
func (r *Request) WarnOfFilter(filter, queue string) {
	for _, text := range where.Warnings(filter, queue) {
		r.Top().Warn("where", text)
	}
}

func (p Place) note(name, text string) {
	r := p.request
	if r.notices == nil {
		r.notices = new([]notice)
	}
	known := slices.Contains(*r.notices, notice{spelling.Ignored{Name: name, Place: p.name}, text})
	if !known && len(*r.notices) < maxNotices {
		*r.notices = append(*r.notices, notice{spelling.Ignored{Name: strings.Clone(name), Place: p.name}, text})
	}
}

// IgnoreBody notes the members of a body that no decoder of this package reads, except those for which
// read returns true. read may be nil. The body need not be JSON.
func (r *Request) IgnoreBody(read func(name string) bool) {
	s, err := jsonscan.New(r.JSONBody())
	if err != nil || s.Kind() != jsonscan.Object {
		return
	}
	_ = s.Object(func(key []byte) error { //nolint:errcheck // the members before an error have been noted
		if read == nil || !read(string(key)) {
			r.Top().Ignore(string(key), s.Kind())
		}
		return nil
	})
}

// noteUnread notes the parameters that the route does not have, and the body of a route without one.
func (r *Request) noteUnread() {
	v := r.Route.Vocabulary
	if v == nil {
		return
	}
	for name := range r.Query.Args.All() {
		if !v.HasParameter(name) {
			Place{r, spelling.Query}.Ignore(string(name), jsonscan.String)
		}
	}
	if !v.HasBody() && len(r.Body()) > 0 {
		r.IgnoreBody(nil)
	}
}

// warn adds the warnings to the response, and counts and logs them.
func (r *Request) warn() {
	if r.notices == nil || r.Route.Vocabulary == nil {
		return
	}
	refused, warnings := r.Ctx.Response.StatusCode() == fasthttp.StatusBadRequest, 0
	for _, sent := range *r.notices {
		w, ok, line := spelling.Warning{Meant: sent.Name, Text: sent.text}, !refused, "a request has a doubtful value"
		if sent.text == "" {
			w, ok = r.Route.Vocabulary.Explain(sent.Ignored, refused)
			line = "a request has a misspelled or misplaced name"
		}
		if !ok {
			continue
		}
		r.Ctx.Response.Header.Add(warningHeader, w.Text)
		r.Server.Metrics.CountWarning(r.Route.Operation, w.Meant)
		if r.Server.warned.add(sent.Name + sent.text) {
			r.Server.Log.Warn(line, "request", r.ID(), "method", r.Route.Method, "route", r.Route.Pattern, "warning", w.Text)
		}
		warnings++
		if warnings == maxWarnings {
			return
		}
	}
}

// nameSet has the names that have been logged.
type nameSet struct {
	mu    sync.Mutex
	names map[string]bool
}

// add reports whether a name is new and there was room for it.
func (s *nameSet) add(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names[name] || len(s.names) == maxLoggedNames {
		return false
	}
	if s.names == nil {
		s.names = map[string]bool{}
	}
	s.names[name] = true
	return true
}
