// Package sqsheader has the headers that keep those parts of an SQS message for which a stored message has no other
// place (SQ20, SQ22, SQ24, SQ42). Its functions take a valid JSON object of strings, or nil.
package sqsheader

import (
	"bytes"

	"github.com/tidwall/gjson"
)

// The names of the headers.
const (
	Prefix   = "sqs."
	Text     = Prefix + "text"     // the payload is the body as a JSON string
	Packed   = Prefix + "packed"   // the payload is an object with the body and some attributes
	Types    = Prefix + "types"    // a JSON object with the types other than String
	Trace    = Prefix + "trace"    // AWSTraceHeader
	Source   = Prefix + "source"   // the queue from which the message was moved to a dead-letter queue
	Receives = Prefix + "receives" // how often it was received before that
)

// IsPacked reports whether a message has the header Packed.
func IsPacked(headers []byte) bool { return bytes.Contains(headers, []byte(`"`+Packed+`":`)) }

// IsEscaped reports whether the payload of a message has its body as a JSON string.
func IsEscaped(headers []byte) bool {
	return bytes.Contains(headers, []byte(`"`+Text+`":`)) || IsPacked(headers)
}

// MaxOriginBytes bounds what Source and Receives add to the headers of a message.
const MaxOriginBytes = 1 << 10

// CutOrigin returns the value of Source, and the headers without Source and Receives, or nil if none is left.
func CutOrigin(headers []byte) (source string, rest []byte) {
	for name, value := range gjson.ParseBytes(headers).ForEach {
		switch name.Str {
		case Source:
			source = value.Str
		case Receives:
		default:
			rest = append(rest, ","+name.Raw+":"+value.Raw...)
		}
	}
	if rest == nil {
		return source, nil
	}
	rest[0] = '{'
	return source, append(rest, '}')
}

// FIFOSuffix ends the name of every FIFO queue.
const FIFOSuffix = ".fifo"
