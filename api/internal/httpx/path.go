package httpx

import (
	"bytes"
	"encoding/hex"
	"errors"
	"unicode/utf8"
)

// Reasons to reject a path.
var (
	errPathEscape  = errors.New("bad percent escape in the path")
	errPathUTF8    = errors.New("invalid UTF-8 in the path")
	errPathControl = errors.New("control character in the path")
)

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

// decodeSegment decodes percent escapes once. It rejects invalid UTF-8 and control characters below
// 0x20, which no name may contain.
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
	if hasControl(segment) {
		return nil, errPathControl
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
	for _, c := range text {
		if c < 0x20 {
			return true
		}
	}
	return false
}
