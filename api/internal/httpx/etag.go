package httpx

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// This file evaluates the headers If-Match and If-None-Match (RFC 9110, section 13).

// Conditions are the preconditions of one request.
type Conditions struct {
	match, noneMatch *field // nil if the header is absent
	reads            bool   // the method is GET or HEAD
}

// ETagOf returns the conditions of a request, or nil if it has none.
func ETagOf(h *fasthttp.RequestHeader) *Conditions {
	// One pass costs less than two calls of PeekAll, each of which normalizes its name first.
	var match, noneMatch [][]byte
	for name, value := range h.All() {
		switch string(name) {
		case fasthttp.HeaderIfMatch:
			match = append(match, value)
		case fasthttp.HeaderIfNoneMatch:
			noneMatch = append(noneMatch, value)
		}
	}
	if match == nil && noneMatch == nil {
		return nil
	}
	return &Conditions{parse(match), parse(noneMatch), h.IsGet() || h.IsHead()}
}

// Check returns 0 if the request is to be carried out, and otherwise its status, 304 or 412. current
// is the tag of the resource as ETag shows it, or "" if there is no such resource. c may be nil.
func (c *Conditions) Check(current string) (status int) {
	switch {
	case c == nil:
		return 0
	case c.match != nil && !c.match.matchesStrongly(current):
		return fasthttp.StatusPreconditionFailed
	case c.noneMatch == nil || !c.noneMatch.matchesWeakly(current):
		return 0
	case c.reads:
		return fasthttp.StatusNotModified
	}
	return fasthttp.StatusPreconditionFailed
}

// FailsOpen reports whether If-None-Match is malformed. It then matches nothing, so it would not
// stop a write. A malformed If-Match stops every request.
func (c *Conditions) FailsOpen() bool { return c.noneMatch != nil && c.noneMatch.malformed }

// field is the value of one header: * or a list of entity tags.
type field struct {
	star      bool
	tags      []string // with their quotes, and W/ if they are weak
	malformed bool     // it is neither, and has no tags
}

// An entity tag may contain commas, so a list cannot be split at them. It may have empty elements.
const tagSyntax = `(?:W/)?"[^\x00-\x20"\x7f]*"`

var (
	oneTag  = regexp.MustCompile(tagSyntax)
	tagList = regexp.MustCompile(`^[ \t,]*(?:` + tagSyntax + `[ \t]*(?:,[ \t,]*|$))*$`)
)

// parse reads the lines of a header. It returns nil if there are none.
func parse(lines [][]byte) *field {
	if len(lines) == 0 {
		return nil
	}
	value := string(bytes.Join(lines, []byte(",")))
	switch {
	case value == "*":
		return &field{star: true}
	case !tagList.MatchString(value):
		return &field{malformed: true}
	}
	return &field{tags: oneTag.FindAllString(value, -1)}
}

// matchesStrongly compares as If-Match does, for which a weak tag equals no other.
func (f *field) matchesStrongly(current string) bool {
	return current != "" && (f.star || current == opaque(current) && slices.Contains(f.tags, current))
}

// matchesWeakly compares as If-None-Match does, which disregards W/.
func (f *field) matchesWeakly(current string) bool {
	same := func(tag string) bool { return opaque(tag) == opaque(current) }
	return current != "" && (f.star || slices.ContainsFunc(f.tags, same))
}

func opaque(tag string) string { return strings.TrimPrefix(tag, "W/") }
