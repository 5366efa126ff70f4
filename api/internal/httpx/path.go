package httpx

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"
)

// Reasons to reject a path.
var (
	errPathEscape  = errors.New("bad percent escape in the path")
	errPathUTF8    = errors.New("invalid UTF-8 in the path")
	errPathControl = errors.New("control character in the path")
)

// FindRoute decodes the path and sets Route, which stays nil if no route matches. It returns an
// error if the path cannot be decoded, or has a control character where no name can have one.
func (r *Request) FindRoute() (err error) {
	path, method := r.Ctx.URI().PathOriginal(), string(r.Ctx.Method())
	if r.pathValues, err = SplitPath(path, r.segments[:0]); err != nil {
		return err
	}
	route := r.Server.routes.Find(method, r.pathValues)
	if route != nil && route.hasEscapedLiteral(path) {
		// An escape marks a name that a literal would hide, such as the group "lagging".
		route = cmp.Or(r.Server.routes.Find(method, bytes.Split(path[1:], []byte("/"))), route)
	}
	if route == nil || route.Pattern == "/" { // the console has GET /
		// A member forwards each request of the dialect as a POST, which must not find another route on the leader.
		if foreign := r.Server.Dialect.Route(r); foreign != nil && (method == "POST" || r.Server.routes.Find("POST", r.pathValues) == nil) {
			route = foreign
		}
	}
	for i, segment := range r.pathValues {
		if hasControl(segment) && (route == nil || !route.takesAnyText(i)) {
			return errPathControl
		}
	}
	r.Route = route
	return nil
}

// hasEscapedLiteral reports whether a raw path spells a literal segment of the route with an escape.
func (c *Route) hasEscapedLiteral(path []byte) bool {
	if bytes.IndexByte(path, '%') < 0 {
		return false
	}
	rest := bytes.TrimPrefix(path, []byte("/"))
	for _, segment := range c.segments {
		var raw []byte
		raw, rest, _ = bytes.Cut(rest, []byte("/"))
		if !isParameter(segment) && segment != string(raw) {
			return true
		}
	}
	return false
}

// takesAnyText reports whether segment i of a path may have control characters. A body can store them
// in a key, and in the name and the address of a trace. No other name has any.
func (c *Route) takesAnyText(i int) bool {
	if i >= len(c.segments) {
		return strings.HasSuffix(c.Pattern, "/*key")
	}
	return strings.HasPrefix(c.Pattern, "/api/v1/traces/")
}

// SplitPath splits a raw path at its slashes, decodes each segment separately and appends it to
// dst. So %2F is data, and "", "." and ".." are ordinary names, which is safe because names never
// become file paths. Segments without escapes alias path.
func SplitPath(path []byte, dst [][]byte) ([][]byte, error) {
	path = bytes.TrimPrefix(path, []byte("/"))
	for {
		end := bytes.IndexByte(path, '/')
		raw := path
		if end >= 0 {
			raw = path[:end]
		}
		segment, err := decodeSegment(raw)
		if err != nil {
			return nil, err
		}
		dst = append(dst, segment)
		if end < 0 {
			return dst, nil
		}
		path = path[end+1:]
	}
}

// decodeSegment decodes percent escapes once. It rejects invalid UTF-8.
func decodeSegment(raw []byte) ([]byte, error) {
	segment := raw
	if bytes.IndexByte(raw, '%') >= 0 {
		var ok bool
		if segment, ok = unescape(raw); !ok {
			return nil, errPathEscape
		}
	}
	if !utf8.Valid(segment) {
		return nil, errPathUTF8
	}
	return segment, nil
}

func unescape(raw []byte) (segment []byte, ok bool) {
	segment = make([]byte, 0, len(raw))
	for i := 0; i < len(raw); i++ {
		if raw[i] != '%' {
			segment = append(segment, raw[i])
			continue
		}
		if i+2 >= len(raw) {
			return nil, false
		}
		var err error
		if segment, err = hex.AppendDecode(segment, raw[i+1:i+3]); err != nil {
			return nil, false
		}
		i += 2
	}
	return segment, true
}

func hasControl(text []byte) bool {
	return slices.ContainsFunc(text, func(c byte) bool { return c < 0x20 })
}
