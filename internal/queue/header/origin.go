package header

import (
	"bytes"
	"encoding/hex"
	"slices"

	"queend"
)

// This file keeps the ids under which a replayed message was first pushed.
//
// They are stored as a reserved header, so they go wherever the headers go. Responses show them apart from the
// headers. Otherwise a worker that copies headers to the messages it pushes would give different events one identity.

// member begins the header, and is part of the data format. Its colon keeps it from being an attribute in SQS. The
// value is the id, which from format 7 on may be followed by the transaction id in hexadecimal.
const member = `"queen:originalId":"`

const idLength = 36

// Origin identifies a message as it was first pushed.
type Origin struct {
	ID    queend.ID
	TxnID []byte // only of a message that was replayed into its own queue, and so is still the same job
}

// AddOrigin returns headers, which are a JSON object or nil and have no origin, with one.
func AddOrigin(own []byte, origin Origin) []byte {
	if origin.ID.IsZero() {
		return own
	}
	added := append(hex.AppendEncode(origin.ID.Append([]byte("{"+member)), origin.TxnID), '"')
	first := bytes.IndexByte(own, '"')
	if first < 0 {
		return append(added, '}')
	}
	return slices.Concat(added, []byte(","), own[first:])
}

// AddOriginalID returns headers with an original id. An origin that they already have stays.
func AddOriginalID(headers []byte, id queend.ID) []byte {
	if _, earlier := SplitOrigin(headers); !earlier.ID.IsZero() {
		return headers
	}
	return AddOrigin(headers, Origin{ID: id})
}

// SplitOrigin returns the message's own headers, and its origin or zero.
func SplitOrigin(headers []byte) (own []byte, origin Origin) {
	before, after, _ := bytes.Cut(headers, []byte(member))
	value, after, found := bytes.Cut(after, []byte(`"`))
	if !found || len(value) < idLength || bytes.HasSuffix(before, []byte(`\`)) {
		return headers, Origin{}
	}
	id, notAnID := queend.ParseID(string(value[:idLength]))
	txnID, notHex := hex.AppendDecode(nil, value[idLength:])
	if notAnID != nil || notHex != nil || id.IsZero() {
		return headers, Origin{}
	}
	origin = Origin{id, txnID}
	after, hasNext := bytes.CutPrefix(bytes.TrimSpace(after), []byte(","))
	if hasNext {
		return slices.Concat(before, after), origin
	}
	before, hasPrevious := bytes.CutSuffix(bytes.TrimSpace(before), []byte(","))
	if hasPrevious {
		return slices.Concat(before, after), origin
	}
	return nil, origin
}
