package sqs

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf8"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/header"
)

const (
	maxMessageBytes    = 1 << 20
	maxAttributes      = 10
	maxAttributeLength = 256 // of a name, and of a type

	// payloadDepth is how deep a payload may lie in a request or a response of queend's own API.
	payloadDepth = 8
)

// message is the content of a message.
type message struct {
	body       []byte
	attributes []typedValue // sorted by name
	trace      []byte       // nil if there is none
	source     []byte       // likewise
	receives   int64
}

// typedValue is a valid attribute of a message. A binary value is decoded.
type typedValue struct{ name, dataType, value []byte }

func baseType(dataType []byte) string {
	switch base, _, _ := bytes.Cut(dataType, []byte(".")); string(base) {
	case "String":
		return "String"
	case "Number":
		return "Number"
	case "Binary":
		return "Binary"
	}
	return ""
}

func (v *typedValue) isBinary() bool { return baseType(v.dataType) == "Binary" }

// encoded returns the value as it is sent and stored.
func (v *typedValue) encoded() []byte {
	if v.isBinary() {
		return base64.StdEncoding.AppendEncode(nil, v.value)
	}
	return v.value
}

func compareNames(a, b typedValue) int { return bytes.Compare(a.name, b.name) }

var decimal = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

// typed checks an attribute (SQ21), and decodes its value.
func (a *attribute) typed() (v typedValue, err error) {
	v = typedValue{a.name, a.dataType, a.text}
	base := baseType(a.dataType)
	if base == "Binary" {
		v.value, err = base64.StdEncoding.AppendDecode(nil, a.binary)
	}
	switch {
	case base == "":
		return v, invalidParameter.with("The message attribute '%s' has an invalid message attribute type, "+
			"the set of supported type prefixes is Binary, Number, and String.", a.name)
	case utf8.RuneCount(a.dataType) > maxAttributeLength || !isAllowed(a.dataType):
		return v, invalidParameter.with("The type of the message attribute '%s' must be a text of at most 256 characters.", a.name)
	case err != nil:
		return v, invalidParameter.with("The value of the message attribute '%s' is not in base64.", a.name)
	case len(v.value) == 0:
		return v, invalidParameter.with("Message (user) attribute '%s' must contain a non-empty value of type '%s'.", a.name, base)
	case base == "Number" && !decimal.Match(v.value):
		return v, invalidParameter.with("Can't cast the value of message (user) attribute '%s' to a number.", a.name)
	case base == "String" && !isAllowed(v.value):
		return v, invalidParameter.with("Message (user) attribute '%s' contains invalid characters. "+allowedCharacters, a.name)
	}
	return v, nil
}

const allowedCharacters = "Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF"

func checkAttributeName(name []byte) error {
	foreign := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '-' && r != '.'
	}
	startsWith := func(prefix string) bool {
		return len(name) >= len(prefix) && bytes.EqualFold(name[:len(prefix)], []byte(prefix))
	}
	var reason string
	switch {
	case len(name) == 0 || utf8.RuneCount(name) > maxAttributeLength:
		reason = "It must have 1 to 256 characters."
	case bytes.ContainsFunc(name, foreign):
		reason = "Attribute name can contain A-Z, a-z, 0-9, underscore (_), hyphen (-), and period (.) characters."
	case name[0] == '.' || name[len(name)-1] == '.' || bytes.Contains(name, []byte("..")):
		reason = "It cannot begin or end with a period, or have two in a row."
	case startsWith("aws.") || startsWith("amazon."):
		reason = "The prefixes AWS. and Amazon. are reserved."
	default:
		return nil
	}
	return invalidParameter.with("The message attribute name '%s' is invalid. %s", name, reason)
}

// digest returns the MD5 of attributes that are sorted by name (SQ23).
func digest(attributes []typedValue) [md5.Size]byte {
	var b []byte
	counted := func(part []byte) { b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...) }
	for i := range attributes {
		v := &attributes[i]
		counted(v.name)
		counted(v.dataType)
		if v.isBinary() {
			b = append(b, 2)
		} else {
			b = append(b, 1)
		}
		counted(v.value)
	}
	return md5.Sum(b)
}

func (o *output) digest(name string, sum [md5.Size]byte) {
	o.token(name, func(dst []byte) []byte { return hex.AppendEncode(dst, sum[:]) })
}

// stored returns the payload and the headers of the message.
func (m *message) stored() (payload, headers []byte, err error) {
	payload = m.body
	if !isPayload(m.body) {
		payload = httpx.AppendString(make([]byte, 0, len(m.body)+len(m.body)/16+2), m.body)
		headers = appendMember(headers, []byte(header.SQSText), []byte("true"))
	}
	headers = appendHeaders(headers, m.attributes, m.trace)
	if tooLarge(headers) || slices.ContainsFunc(m.attributes, hasOwnPrefix) {
		return m.packed()
	}
	return payload, headers, nil
}

// appendHeaders adds attributes and a trace, which may be nil, to headers.
func appendHeaders(headers []byte, attributes []typedValue, trace []byte) []byte {
	var types []byte
	for i := range attributes {
		v := &attributes[i]
		headers = appendMember(headers, v.name, v.encoded())
		if string(v.dataType) != "String" {
			types = appendMember(types, v.name, v.dataType)
		}
	}
	if types != nil {
		headers = appendMember(headers, []byte(header.SQSTypes), types)
	}
	if trace != nil {
		headers = appendMember(headers, []byte(header.SQSTrace), trace)
	}
	return headers
}

// isPayload reports whether a body can be stored as it is.
func isPayload(body []byte) bool {
	v, err := jsonscan.Nested(body, payloadDepth)
	return err == nil && len(v.Raw) == len(body)
}

// appendMember adds a text to a JSON object, which is nil at first.
func appendMember(object, name, value []byte) []byte {
	if object == nil {
		object = append(make([]byte, 0, 32+len(name)+len(value)), '{')
	} else {
		object[len(object)-1] = ','
	}
	object = append(httpx.AppendString(object, name), ':')
	return append(httpx.AppendString(object, value), '}')
}

// eachHeader visits the headers of a stored message.
func eachHeader(headers []byte, visit func(name, value []byte)) {
	if len(headers) == 0 {
		return
	}
	s, err := jsonscan.New(headers)
	if err != nil || s.Kind() != jsonscan.Object {
		return
	}
	_ = s.Object(func(name []byte) error { //nolint:errcheck // they were checked before they were stored
		v, err := s.Value()
		if value, notText := v.Text(); notText == nil {
			visit(name, value)
		}
		return err
	})
}

// loadMessage is the inverse of stored. Any producer may have written the headers, so those that SQS would refuse
// as attributes are left out (SQ22).
func loadMessage(payload, headers []byte) (m message) {
	if len(headers) == 0 {
		return message{body: bodyOf(payload, false)}
	}
	var isText, isPacked bool
	var types map[string]string
	var sent []attribute
	eachHeader(headers, func(name, value []byte) {
		switch string(name) {
		case header.SQSText:
			isText = true
		case header.SQSPacked:
			isPacked = true
		case header.SQSTypes:
			if json.Unmarshal(value, &types) != nil {
				types = nil
			}
		case header.SQSTrace:
			m.trace = value
		case header.SQSSource:
			m.source = value
		case header.SQSReceives:
			m.receives = countIn(value)
		default:
			sent = append(sent, attribute{name: bytes.Clone(name), dataType: []byte("String"), text: value, binary: value})
		}
	})
	for i := range sent {
		if dataType, ok := types[string(sent[i].name)]; ok {
			sent[i].dataType = []byte(dataType)
		}
	}
	if isPacked {
		m.body, sent = unpack(payload, sent)
	} else {
		m.body = bodyOf(payload, isText)
	}
	for _, a := range sent {
		if v, err := a.typed(); err == nil && checkAttributeName(a.name) == nil {
			m.attributes = append(m.attributes, v)
		}
	}
	slices.SortFunc(m.attributes, compareNames)
	return m
}

func bodyOf(payload []byte, isText bool) []byte {
	if len(payload) == 0 {
		return []byte("null")
	}
	if isText && payload[0] == '"' {
		if text, err := (jsonscan.Value{Raw: payload, Kind: jsonscan.String}).Text(); err == nil && len(text) > 0 {
			return allowedText(text, false)
		}
	}
	return allowedText(payload, true)
}

// countIn returns 0 for a text that is no count.
func countIn(text []byte) int64 {
	n, err := strconv.ParseUint(string(text), 10, 31)
	if err != nil {
		return 0
	}
	return int64(n)
}

// redriven returns the headers of a message that leaves a queue for its dead-letter queue.
func redriven(headers []byte, source string, receives int64) []byte {
	var edited []byte
	eachHeader(headers, func(name, value []byte) {
		switch string(name) {
		case header.SQSReceives:
			receives += countIn(value)
		case header.SQSSource:
		default:
			edited = appendMember(edited, name, value)
		}
	})
	edited = appendMember(edited, []byte(header.SQSSource), []byte(source))
	return appendMember(edited, []byte(header.SQSReceives), strconv.AppendInt(nil, receives, 10))
}
