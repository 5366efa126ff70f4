package header

import (
	"bytes"
	"slices"

	"queend"
)

// This file keeps the id under which a replayed message was first pushed.
//
// The id is stored as a reserved header, so it needs no new data format and goes wherever the headers go. Responses
// show it apart from them. Otherwise a worker that copies headers to the messages it pushes would give different
// events one identity.

// member begins the header, and is part of the data format. Its colon keeps it from being an attribute in SQS.
const member = `"queen:originalId":"`

const idLength = 36

// AddOriginalID returns headers, which are a JSON object or nil, with an original id. One that they already have stays.
func AddOriginalID(headers []byte, id queend.ID) []byte {
	if _, earlier := SplitOriginalID(headers); !earlier.IsZero() || id.IsZero() {
		return headers
	}
	added := append(id.Append([]byte("{"+member)), '"')
	first := bytes.IndexByte(headers, '"')
	if first < 0 {
		return append(added, '}')
	}
	return slices.Concat(added, []byte(","), headers[first:])
}

// SplitOriginalID returns the message's own headers, and its original id or zero.
func SplitOriginalID(headers []byte) (own []byte, id queend.ID) {
	before, after, found := bytes.Cut(headers, []byte(member))
	if !found || len(after) <= idLength || after[idLength] != '"' || bytes.HasSuffix(before, []byte(`\`)) {
		return headers, queend.ID{}
	}
	id, err := queend.ParseID(string(after[:idLength]))
	if err != nil || id.IsZero() {
		return headers, queend.ID{}
	}
	after, hasNext := bytes.CutPrefix(bytes.TrimSpace(after[idLength+1:]), []byte(","))
	if hasNext {
		return slices.Concat(before, after), id
	}
	before, hasPrevious := bytes.CutSuffix(bytes.TrimSpace(before), []byte(","))
	if hasPrevious {
		return slices.Concat(before, after), id
	}
	return nil, id
}
