package header

import (
	"bytes"

	"github.com/tidwall/gjson"
)

// This file has the headers that keep those parts of an SQS message for which a stored message has no other
// place (SQ20, SQ22, SQ24, SQ42). Its functions take a valid JSON object of strings, or nil.

// The names of the headers.
const (
	SQSPrefix   = "sqs."
	SQSText     = SQSPrefix + "text"     // the payload is the body as a JSON string
	SQSPacked   = SQSPrefix + "packed"   // the payload is an object with the body and some attributes
	SQSTypes    = SQSPrefix + "types"    // a JSON object with the types other than String
	SQSTrace    = SQSPrefix + "trace"    // AWSTraceHeader
	SQSSource   = SQSPrefix + "source"   // the queue from which the message was moved to a dead-letter queue
	SQSReceives = SQSPrefix + "receives" // how often it was received before that
)

// IsPacked reports whether a message has the header Packed.
func IsPacked(headers []byte) bool { return bytes.Contains(headers, []byte(`"`+SQSPacked+`":`)) }

// IsEscaped reports whether the payload of a message has its body as a JSON string.
func IsEscaped(headers []byte) bool {
	return bytes.Contains(headers, []byte(`"`+SQSText+`":`)) || IsPacked(headers)
}

// MaxSQSOriginBytes bounds what Source and Receives add to the headers of a message.
const MaxSQSOriginBytes = 1 << 10

// CutSQSOrigin returns the value of Source, and the headers without Source and Receives, or nil if none is left.
func CutSQSOrigin(headers []byte) (source string, rest []byte) {
	for name, value := range gjson.ParseBytes(headers).ForEach {
		switch name.Str {
		case SQSSource:
			source = value.Str
		case SQSReceives:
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
