package httpx

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"queend/api/jsonscan"
	"queend/internal/engine"
	"queend/internal/queue/where"
)

// Queen's routes ignore members and parameters that they do not know, so that newer SDKs keep working. But a name
// that is plainly an attempt at a known one is a mistake, and ignoring it would do something else than the client
// meant. Decoders therefore report each member that they skip to a Place, which returns an error for a mistake. A
// request that has no such member pays nothing.

// warningHeader has one line for each warning.
const warningHeader = "X-Queen-Warning"

const (
	maxNotices     = 64   // different notices of one request
	maxWarnings    = 8    // of one response
	maxLoggedNames = 1000 // of one process
)

var errTooManyNames = fmt.Errorf("a request may have at most %d different names that its route does not know",
	maxNotices)

// Place is the kind of object in a body that a decoder is reading. The zero Place ignores every name.
type Place struct {
	request *Request
	name    string
}

// Top returns the place of the body's own members.
func (r *Request) Top() Place { return Place{r, topPlace} }

// In returns the place of the object, or the array of objects, that a member holds.
func (p Place) In(member string) Place { return Place{p.request, member} }

// notice is a name that has had no effect, or a warning about the value of a known name.
type notice struct {
	Ignored
	Warning // zero for a name that resembles no known one
}

// Ignore is called for a member that has no effect, and returns an error if the request must be refused for it.
// kind is that of its value, because null counts as absent.
func (p Place) Ignore(name string, kind jsonscan.Kind) error {
	r := p.request
	if r == nil || r.Route.Vocabulary == nil || kind == jsonscan.Null || len(name) > maxSpelledBytes {
		return nil
	}
	sent := Ignored{Name: name, Place: p.name}
	if r.notices != nil && slices.Contains(*r.notices, notice{Ignored: sent}) {
		return nil
	}
	sent.Name = strings.Clone(name)
	w, isMistake := r.Route.Vocabulary.Explain(sent, false)
	switch hasRoom := r.note(notice{sent, w}); {
	case isMistake:
		return errors.New(w.Text)
	case !hasRoom: // comparing every one of a million names would take too long
		return errTooManyNames
	}
	return nil
}

// Mistake returns the error that Ignore has returned for a mistake, if any. It is for the routes that report other
// invalid members with the status 200.
func (r *Request) Mistake() error {
	if r.notices == nil {
		return nil
	}
	for _, n := range *r.notices {
		if n.Name != "" && n.Text != "" {
			return errors.New(n.Text)
		}
	}
	return nil
}

// Warn adds a warning about a value that may well be meant, unless the request is refused. text is printable ASCII.
func (p Place) Warn(name, text string) {
	if p.request != nil {
		p.request.note(notice{Warning: Warning{Meant: name, Text: text}})
	}
}

// note reports whether there was room for a notice.
func (r *Request) note(n notice) bool {
	if r.notices == nil {
		r.notices = new([]notice)
	}
	hasRoom := len(*r.notices) < maxNotices
	if hasRoom && !slices.Contains(*r.notices, n) {
		*r.notices = append(*r.notices, n)
	}
	return hasRoom
}

// CheckFilter returns an error if a filter on a queue, or on all queues if that is "", has an evident mistake (W15).
func CheckFilter(filter, queue string) error {
	if mistakes := where.Warnings(filter, queue); len(mistakes) > 0 {
		return &engine.Refusal{Code: engine.CodeBadWhere, Text: mistakes[0]}
	}
	return nil
}

// IgnoreBody is Place.Ignore for each member of a body that nothing reads. The body need not be JSON.
func (r *Request) IgnoreBody() (mistake error) {
	s, err := jsonscan.New(r.JSONBody())
	if err != nil || s.Kind() != jsonscan.Object {
		return nil
	}
	_ = s.Object(func(key []byte) error { //nolint:errcheck // the members before an error of syntax are examined
		if err := r.Top().Ignore(string(key), s.Kind()); err != nil {
			mistake = r.InvalidBody(err)
		}
		return mistake
	})
	return mistake
}

// checkUnread examines what no handler reads: the parameters that the route does not have, and the body of a route
// without one.
func (r *Request) checkUnread() error {
	v := r.Route.Vocabulary
	if v == nil {
		return nil
	}
	for name := range r.Query.Args.All() {
		if v.HasParameter(name) {
			continue
		}
		switch err := (Place{r, queryPlace}).Ignore(string(name), jsonscan.String); {
		case err == nil:
		case r.Route.badQuery != nil:
			return r.Route.badQuery(err)
		default:
			return Invalid(err.Error())
		}
	}
	switch {
	case r.Route.Is(Strict) && v.HasBody():
		r.onlyParameters()
		return r.Query.Err()
	case r.Route.Is(Strict):
		return r.TakesOnly()
	case !v.HasBody() && len(r.Body()) > 0:
		return r.IgnoreBody()
	}
	return nil
}

// warn adds the warnings to the response, and counts and logs them. That includes the mistake for which a request was
// refused, because some SDKs report a refused pop as an empty one.
func (r *Request) warn() {
	if r.notices == nil || r.Route.Vocabulary == nil {
		return
	}
	refused, warnings := r.Ctx.Response.StatusCode() == fasthttp.StatusBadRequest, 0
	for _, n := range *r.notices {
		w, ok, line := n.Warning, n.Text != "", "a request has a misspelled or misplaced name"
		switch {
		case n.Name == "":
			ok, line = ok && !refused, "a request has a doubtful value"
		case !ok && refused: // it may stand for a required member that is missing
			w, ok = r.Route.Vocabulary.Explain(n.Ignored, true)
		}
		if !ok {
			continue
		}
		r.Ctx.Response.Header.Add(warningHeader, w.Text)
		r.Server.Metrics.CountWarning(r.Route.Operation, w.Meant)
		if r.Server.warned.add(w.Text) {
			r.Server.Log.Warn(line, "request", r.ID(), "method", r.Route.Method, "route", r.Route.Pattern, "warning", w.Text)
		}
		warnings++
		if warnings == maxWarnings {
			return
		}
	}
}

// nameSet has the warnings that have been logged.
type nameSet struct {
	mu    sync.Mutex
	names map[string]bool
}

// add reports whether a warning is new and there was room for it.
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
