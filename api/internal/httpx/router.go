package httpx

import (
	"slices"
	"strings"
)

// maxSegments is more than any pattern has; longer paths match only *.
const maxSegments = 16

// router finds routes by the number of segments of a path.
type router struct {
	exact [maxSegments][]*Route // by count, the most literal first
	open  []*Route              // those with *, longest first
}

func NewRouter(table []Route) router {
	var rt router
	for _, r := range table {
		c := &r
		c.segments = strings.Split(r.Pattern[1:], "/")
		if last := len(c.segments) - 1; strings.HasPrefix(c.segments[last], "*") {
			c.segments = c.segments[:last]
			rt.open = append(rt.open, c)
			continue
		}
		rt.exact[len(c.segments)] = append(rt.exact[len(c.segments)], c)
	}
	for _, group := range rt.exact {
		slices.SortStableFunc(group, compareLiteral)
	}
	slices.SortStableFunc(rt.open, func(a, b *Route) int {
		if d := len(b.segments) - len(a.segments); d != 0 {
			return d
		}
		return compareLiteral(a, b)
	})
	return rt
}

// compareLiteral orders patterns of one length by the first segment where one
// is literal and the other is not.
func compareLiteral(a, b *Route) int {
	for i := range a.segments {
		pa, pb := isParameter(a.segments[i]), isParameter(b.segments[i])
		switch {
		case pb && !pa:
			return -1
		case pa && !pb:
			return 1
		}
	}
	return 0
}

func isParameter(segment string) bool { return strings.HasPrefix(segment, ":") }

// Find returns the matching route, or nil. HEAD matches only GET routes that are read-only, because
// a HEAD that claimed messages would lose them.
func (rt *router) Find(method string, path [][]byte) *Route {
	if len(path) < maxSegments {
		for _, c := range rt.exact[len(path)] {
			if c.allows(method) && c.matches(path) {
				return c
			}
		}
	}
	for _, c := range rt.open {
		if len(path) > len(c.segments) && c.allows(method) && c.matches(path) {
			return c
		}
	}
	return nil
}

func (c *Route) allows(method string) bool {
	if method == "HEAD" && c.Method == "GET" {
		return c.Level == Public || c.Level == AnyToken || c.Level == ReadOnly
	}
	return method == c.Method
}

// ReadsOnly reports whether a request to the route changes nothing.
func (c *Route) ReadsOnly() bool {
	return c.Level == ReadOnly || c.Level == AnyRole || c.Level == AdminOnly && c.Method == "GET"
}

func (c *Route) matches(path [][]byte) bool {
	for i, segment := range c.segments {
		if !isParameter(segment) && segment != string(path[i]) {
			return false
		}
	}
	return true
}
