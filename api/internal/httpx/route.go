package httpx

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Level is the access that a route requires.
type Level uint8

const (
	_ Level = iota // invalid, so that a forgotten level is noticed
	Public
	AnyToken // a valid token, even one without a role
	ReadOnly
	WriteOnly
	ReadWrite
	AdminOnly
	AnyRole // a token with any role
)

// Route maps a method and a path pattern to a handler. A segment of the pattern is a
// literal, or :name for any one segment, even an empty one. The last may be * or *name
// for one or more segments. A literal takes precedence over a parameter, and a parameter over *.
type Route struct {
	Method  string
	Pattern string
	Level   Level
	Scoping Scoping
	Handler

	// Set by the options of Table.Add.
	Flags    Flag
	Params   Params
	Audit    Audit
	Family   Family
	Traits   TraitsFunc // nil means the zero Traits
	binary   BinaryForm
	badQuery BadQuery

	Vocabulary *Vocabulary // the names that it reads; nil means that all others are ignored

	// Set by Server.Start.
	Operation string              // label in metrics
	seconds   prometheus.Observer // records response times; nil on a route of the Dialect
	segments  []string
}

// Name returns the method and the pattern, as the manual writes them.
func (c *Route) Name() string { return c.Method + " " + c.Pattern }

// Is reports whether the route has a flag.
func (c *Route) Is(f Flag) bool { return c.Flags&f != 0 }

// Flag is a property that a route has or lacks.
type Flag uint32

const (
	// FastPath lets an event loop serve the route.
	FastPath Flag = 1 << iota
	// DuringBoot marks a route that works without a broker, as every public one does. It implies Local.
	DuringBoot
	// Local makes each member of a cluster answer for itself. The leader answers all other routes.
	Local
	// Awaits marks a route whose every success comes from one call of the broker, which has waited for the
	// commit or for proof of its leadership (CL14). Any other response on a member costs a round of
	// Broker.Confirm, so that a route is safe without the flag.
	Awaits
	// Steers marks a route that shows or changes the members. A leader answers it even while it serves
	// nothing else, or a cluster with too few voters could never get more.
	Steers

	// Claims marks a route that leases messages. On the fast path it may park, and its claim may have to be undone.
	Claims

	// InMemory marks a route of the fast path that needs no log, and so no commit batch. A member of a cluster
	// serves it on a goroutine, where it can wait for proof of its lead.
	InMemory
	// Produces marks a route that adds messages, which an overloaded event loop serves last.
	Produces

	// ManyItems marks a body whose decoded items may need many times its size. The request waits until that
	// memory is free.
	ManyItems
	// Bulky marks a route that collects many rows before it responds. The request waits for that memory too.
	Bulky
	// Strict refuses parameters and members that the route does not know; strict.go has the reason.
	// For the members of a body, it takes effect in Request.Decode, like the two flags below.
	Strict
	// OptionalBody lets an empty body stand for an empty object.
	OptionalBody
	// NullBody does the same for null and [], which some HTTP clients and PHP write for "no body".
	NullBody

	// Batches marks a route whose calls of the broker accept engine.InBatch, so that a multiplexed connection can
	// serve it within a commit batch, as it does those of the fast path.
	Batches
	// Upgrades marks a route whose success is a switch to another protocol.
	Upgrades

	foreign // a route of the Dialect
)

// Params lists the query parameters of a route, separated by spaces. One that is not a string has its type
// after a colon: integer, boolean or time.
type Params string

func (p Params) has(name string) bool {
	for field := range strings.FieldsSeq(string(p)) {
		if declared, _, _ := strings.Cut(field, ":"); declared == name {
			return true
		}
	}
	return false
}

// TraitsFunc describes a request to the dispatcher of a cluster member. A route needs one if it has a timeout
// of its own, or long polls.
type TraitsFunc func(r *Request) Traits

// BadQuery returns the error for a mistake in the query, on a route that has a code of its own for that.
type BadQuery func(mistake error) error

// Option is a Flag, Params, an Audit, a Family, a TraitsFunc, a BadQuery or a BinaryForm.
type Option interface{ applyTo(*Route) }

func (f Flag) applyTo(c *Route)       { c.Flags |= f }
func (p Params) applyTo(c *Route)     { c.Params = p }
func (a Audit) applyTo(c *Route)      { c.Audit = a }
func (f Family) applyTo(c *Route)     { c.Family = f }
func (b BadQuery) applyTo(c *Route)   { c.badQuery = b }
func (t TraitsFunc) applyTo(c *Route) { c.Traits = t }

// Table is a list of routes.
type Table []Route

// Add declares a route, whose name is a method and a pattern. The level and the scoping are arguments, so that
// neither can be forgotten. The result lets the call stand beside the handler, as var _ = Routes.Add(…).
func (t *Table) Add(name string, level Level, scoping Scoping, handler Handler, options ...Option) struct{} {
	c := Route{Level: level, Scoping: scoping, Handler: handler}
	c.Method, c.Pattern, _ = strings.Cut(name, " ")
	for _, o := range options {
		o.applyTo(&c)
	}
	if level == Public || c.Is(DuringBoot) {
		c.Flags |= DuringBoot | Local
	}
	if c.Is(ManyItems) {
		c.Serve = reserving(c.Serve)
	}
	if c.binary.Serve != nil {
		c.Serve = c.binary.or(c.Serve)
	}
	*t = append(*t, c)
	return struct{}{}
}
