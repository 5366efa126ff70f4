package api

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// level is what a caller must be allowed to do.
type level uint8

const (
	_ level = iota // zero is no level, so a forgotten one shows
	public
	readOnly
	writeOnly
	readWrite
	adminOnly
)

// compiled maps a method and a path pattern to a handler. A segment of the pattern is a
// literal, or :name for any one segment, even an empty one. The last may be * for one or
// more segments. A literal takes precedence over a parameter, and a parameter over *.
type compiled struct {
	method   string
	pattern  string
	level    level
	handler  func(r *request)
	fastPath bool // an event loop may serve the route

	// Set by Server.Start.
	operation string              // label in metrics
	seconds   prometheus.Observer // records response times
	segments  []string
}

// maxSegments is more than any pattern has; longer paths match only *.
const maxSegments = 16

// router finds routes by the number of segments of a path.
type router struct {
	exact [maxSegments][]*compiled // by count, the most literal first
	open  []*compiled              // those with *, longest first
}

func newRouter(table []compiled) router {
	var rt router
	for _, r := range table {
		c := &r
		c.segments = strings.Split(r.pattern[1:], "/")
		if last := len(c.segments) - 1; c.segments[last] == "*" {
			c.segments = c.segments[:last]
			rt.open = append(rt.open, c)
			continue
		}
		rt.exact[len(c.segments)] = append(rt.exact[len(c.segments)], c)
	}
	for _, group := range rt.exact {
		slices.SortStableFunc(group, compareLiteral)
	}
	slices.SortStableFunc(rt.open, func(a, b *compiled) int {
		if d := len(b.segments) - len(a.segments); d != 0 {
			return d
		}
		return compareLiteral(a, b)
	})
	return rt
}

// compareLiteral orders patterns of one length by the first segment where one
// is literal and the other is not.
func compareLiteral(a, b *compiled) int {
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

// find returns the route of a request, nil when there is none. HEAD is answered
// as GET where GET only reads; a HEAD that claims messages would lose them.
func (rt *router) find(method string, path [][]byte) *compiled {
	if len(path) < maxSegments {
		for _, c := range rt.exact[len(path)] {
			if c.answers(method) && c.matches(path) {
				return c
			}
		}
	}
	for _, c := range rt.open {
		if len(path) > len(c.segments) && c.answers(method) && c.matches(path) {
			return c
		}
	}
	return nil
}

func (c *compiled) answers(method string) bool {
	if method == "HEAD" && c.method == "GET" {
		return c.level == public || c.level == readOnly
	}
	return method == c.method
}

func (c *compiled) matches(path [][]byte) bool {
	for i, segment := range c.segments {
		if !isParameter(segment) && segment != string(path[i]) {
			return false
		}
	}
	return true
}
