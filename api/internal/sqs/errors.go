package sqs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/internal/engine"
)

// faultKind is a type of error. SDKs take the exception from its name, and the error code from its code.
type faultKind struct {
	name   string
	code   string // "" if it equals name
	status int    // 0 means 400
}

const oldPrefix = "AWS.SimpleQueueService."

func prefixed(name string) faultKind { return faultKind{name: name, code: oldPrefix + name} }

var (
	noSuchQueue           = faultKind{name: "QueueDoesNotExist", code: oldPrefix + "NonExistentQueue"}
	queueExists           = faultKind{name: "QueueNameExists", code: "QueueAlreadyExists"}
	invalidParameter      = faultKind{name: "InvalidParameterValueException", code: "InvalidParameterValue"}
	missingParameter      = faultKind{name: "MissingRequiredParameterException", code: "MissingParameter"}
	invalidAttributeName  = faultKind{name: "InvalidAttributeName"}
	invalidAttributeValue = faultKind{name: "InvalidAttributeValue"}
	invalidContents       = faultKind{name: "InvalidMessageContents"}
	invalidHandle         = faultKind{name: "ReceiptHandleIsInvalid"}
	invalidAction         = faultKind{name: "InvalidAction"}
	missingAction         = faultKind{name: "MissingAction"}
	malformed             = faultKind{name: "SerializationException", code: "MalformedInput"}
	malformedForm         = faultKind{name: "MalformedQueryString"}
	notInFlight           = prefixed("MessageNotInflight")
	emptyBatch            = prefixed("EmptyBatchRequest")
	tooManyEntries        = prefixed("TooManyEntriesInBatchRequest")
	repeatedID            = prefixed("BatchEntryIdsNotDistinct")
	invalidID             = prefixed("InvalidBatchEntryId")
	batchTooLong          = prefixed("BatchRequestTooLong")
	unsupported           = prefixed("UnsupportedOperation")
	noSuchResource        = faultKind{name: "ResourceNotFoundException", status: fasthttp.StatusNotFound}
	notEnabled            = faultKind{name: "OptInRequired", status: fasthttp.StatusNotFound}
	invalidToken          = faultKind{name: "InvalidClientTokenId", status: fasthttp.StatusForbidden}
	accessDenied          = faultKind{name: "AccessDenied", status: fasthttp.StatusForbidden}
	requestTimeout        = faultKind{name: "RequestTimeout"}
	throttled             = faultKind{name: "RequestThrottled"}
	unavailable           = faultKind{name: "ServiceUnavailable", status: fasthttp.StatusServiceUnavailable}
	internalFailure       = faultKind{name: "InternalFailure", status: fasthttp.StatusInternalServerError}
)

func (k faultKind) errorCode() string { return cmp.Or(k.code, k.name) }

// fault is an error as an SQS client gets it. Where AWS has a message that names the cause, it is that message,
// because programs compare it.
type fault struct {
	faultKind
	message string
}

func (f *fault) Error() string { return f.errorCode() + ": " + f.message }

// maxQuotedBytes is the length at which a message cuts off a value of the request.
const maxQuotedBytes = 1024

// with returns a fault with a formatted message. Values of the request must be passed as []byte.
func (k faultKind) with(format string, args ...any) error {
	for i, arg := range args {
		if text, ok := arg.([]byte); ok {
			args[i] = text[:min(len(text), maxQuotedBytes)]
		}
	}
	return &fault{k, fmt.Sprintf(format, args...)}
}

var errRequestTooLarge = invalidParameter.with(
	"The request is too large. Its messages must be shorter than %d bytes together.", maxMessageBytes)

func missing(parameter string) error {
	return missingParameter.with("The request must contain the parameter %s.", parameter)
}

func invalidValue(parameter string, value []byte, reason string) error {
	return invalidParameter.with("Value %s for parameter %s is invalid. Reason: %s", value, parameter, reason)
}

// refuse writes the response for err. One that is no fault gets the shape of queend's own API, by which the members of
// a cluster decide whether to try again, and API.Finish translates it.
func refuse(r *httpx.Request, err error) {
	if f, ok := errors.AsType[*fault](err); ok {
		r.Code = string(engine.CodeBadRequest)
		writeFault(r, f)
	} else {
		r.Refuse(err, r.Route.Operation)
	}
}

// translate returns the fault for an error response of queend's own API.
func translate(r *httpx.Request) *fault {
	var own struct {
		Error, Detail string
		RequiredRoles []string
	}
	if err := json.Unmarshal(r.Ctx.Response.Body(), &own); err != nil {
		return &fault{internalFailure, "The response of the leader cannot be read."}
	}
	f := &fault{invalidParameter, cmp.Or(own.Detail, own.Error)}
	switch r.Ctx.Response.StatusCode() {
	case fasthttp.StatusUnauthorized:
		f.faultKind = invalidToken
		f.message += " (the AWS session token or the access key id must be a token for this broker)"
	case fasthttp.StatusForbidden:
		f.faultKind = accessDenied
		if own.RequiredRoles != nil {
			f.message += ": the token needs one of the roles " + strings.Join(own.RequiredRoles, ", ")
		}
	case fasthttp.StatusNotFound:
		f = notFound(r)
	case fasthttp.StatusRequestTimeout:
		f.faultKind = requestTimeout
	case fasthttp.StatusTooManyRequests:
		f.faultKind = throttled
	case fasthttp.StatusServiceUnavailable, fasthttp.StatusInsufficientStorage:
		f.faultKind = unavailable
	case fasthttp.StatusInternalServerError:
		f.faultKind = internalFailure
	}
	return f
}

func notFound(r *httpx.Request) *fault {
	switch {
	case r.Code != string(engine.CodeNotFound):
		return &fault{unavailable, "The leader of the cluster runs a version without the SQS API."}
	case speaksJSON(r):
		return &fault{noSuchQueue, "The specified queue does not exist."}
	}
	return &fault{noSuchQueue, "The specified queue does not exist for this wsdl version."}
}

// errNoSuchQueue equals the broker's error for a missing queue, so that both take the same way.
var errNoSuchQueue = &engine.Refusal{Code: engine.CodeNotFound, Text: "no such queue"}

func isNotFound(err error) bool {
	refused, ok := errors.AsType[*engine.Refusal](err)
	return ok && refused.Code == engine.CodeNotFound
}

func writeFault(r *httpx.Request, f *fault) {
	status, party := cmp.Or(f.status, fasthttp.StatusBadRequest), "Sender"
	if status >= fasthttp.StatusInternalServerError {
		party = "Receiver"
	}
	o := newOutput(r)
	members := func() {
		o.member("Error", func() {
			o.text("Type", party)
			o.text("Code", f.errorCode())
			o.text("Message", f.message)
			if o.xml {
				o.raw("<Detail/>")
			}
		})
		o.text("RequestId", r.ID())
	}
	switch {
	case o.xml:
		o.raw(xmlProlog, "<ErrorResponse", xmlNamespace, ">")
		members()
		o.close("ErrorResponse")
	case o.query:
		o.object(members)
	default:
		r.SetHeader("X-Amzn-Query-Error", f.errorCode()+";"+party)
		o.object(func() {
			o.text("__type", "com.amazonaws.sqs#"+f.name)
			o.text("message", f.message)
		})
	}
	o.send(r, status)
}
