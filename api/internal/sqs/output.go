package sqs

import (
	"bytes"
	"encoding/xml"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

const (
	jsonType = "application/x-amz-json-1.0"
	// plainJSONType is that of queend's own errors, by which Finish knows them. queryJSONType differs from it.
	plainJSONType = "application/json"
	queryJSONType = plainJSONType + "; charset=utf-8"
	xmlType       = "text/xml"
	xmlProlog     = `<?xml version="1.0"?>`
	xmlNamespace  = ` xmlns="http://queue.amazonaws.com/doc/2012-11-05/"`
)

// output writes the members of a result as JSON or as XML (SQ5, SQ7). Where the protocols name a member
// differently, a method takes both names.
type output struct {
	buf    []byte
	xml    bool
	query  bool // the Query protocol, whose JSON has the structure of its XML
	result int  // where the members of the result begin in buf
}

func newOutput(r *httpx.Request) output {
	query := !speaksJSON(r)
	return output{buf: r.Ctx.Response.SwapBody(nil)[:0], xml: query && !acceptsJSON(r), query: query}
}

func (c *call) beginResponse() {
	o, name := &c.out, c.action.name
	switch *o = newOutput(c.Request); {
	case o.xml:
		o.raw(xmlProlog, "<", name, "Response", xmlNamespace, "><", name, "Result>")
	case o.query:
		o.raw(`{"`, name, `Response":{"`, name, `Result":{`)
	default:
		o.raw("{")
	}
	o.result = len(o.buf)
}

func (c *call) endResponse() {
	o, name := &c.out, c.action.name
	switch {
	case !o.xml:
		o.raw("}")
	case len(o.buf) == o.result:
		o.buf = append(o.buf[:o.result-len(">")], "/>"...)
	default:
		o.raw("</", name, "Result>")
	}
	if o.query {
		o.member("ResponseMetadata", func() { o.text("RequestId", c.ID()) })
	}
	if o.xml {
		o.close(name + "Response")
	} else if o.query {
		o.raw("}}")
	}
	o.send(c.Request, fasthttp.StatusOK)
}

func (o *output) send(r *httpx.Request, status int) {
	r.Ctx.SetStatusCode(status)
	switch {
	case o.xml:
		r.Ctx.SetContentType(xmlType)
	case o.query:
		r.Ctx.SetContentType(queryJSONType)
	default:
		r.Ctx.SetContentType(jsonType)
	}
	r.Ctx.Response.SwapBody(o.buf)
}

func (o *output) raw(parts ...string) {
	for _, part := range parts {
		o.buf = append(o.buf, part...)
	}
}

// separate writes the comma before a member or an element of JSON, unless it is the first.
func (o *output) separate() {
	if last := o.buf[len(o.buf)-1]; last != '{' && last != '[' {
		o.buf = append(o.buf, ',')
	}
}

// open begins a member, whose value follows. Its name needs no escapes.
func (o *output) open(name string) {
	if o.xml {
		o.buf = append(append(append(o.buf, '<'), name...), '>')
		return
	}
	o.separate()
	o.buf = append(append(append(o.buf, '"'), name...), '"', ':')
}

func (o *output) close(name string) {
	if o.xml {
		o.buf = append(append(append(o.buf, '<', '/'), name...), '>')
	}
}

// value writes any text. In XML, a character that XML 1.0 lacks becomes U+FFFD.
func (o *output) value(text []byte) {
	if !o.xml {
		o.buf = httpx.AppendString(o.buf, text)
		return
	}
	b := bytes.NewBuffer(o.buf)
	_ = xml.EscapeText(b, bytes.Clone(text)) //nolint:errcheck // a bytes.Buffer does not fail; the copy keeps text on the stack
	o.buf = b.Bytes()
}

func (o *output) bytes(name string, text []byte) {
	o.open(name)
	o.value(text)
	o.close(name)
}

// token writes a text that needs no escapes, and that write appends.
func (o *output) token(name string, write func(dst []byte) []byte) {
	o.open(name)
	if o.xml {
		o.buf = write(o.buf)
		o.close(name)
	} else {
		o.buf = append(write(append(o.buf, '"')), '"')
	}
}

func (o *output) text(name, text string) { o.bytes(name, []byte(text)) }

func (o *output) boolean(name string, value bool) {
	o.open(name)
	o.buf = strconv.AppendBool(o.buf, value)
	o.close(name)
}

func (o *output) number(name string, value int64) {
	o.open(name)
	o.buf = strconv.AppendInt(o.buf, value, 10)
	o.close(name)
}

// object writes the members of a value that is a structure.
func (o *output) object(members func()) {
	if o.xml {
		members()
		return
	}
	o.buf = append(o.buf, '{')
	members()
	o.buf = append(o.buf, '}')
}

// member writes a member that is a structure.
func (o *output) member(name string, members func()) {
	o.open(name)
	o.object(members)
	o.close(name)
}

// list writes a list of n values, also if it is empty.
func (o *output) list(jsonName, xmlName string, n int, value func(i int)) {
	if o.xml {
		for i := range n {
			o.open(xmlName)
			value(i)
			o.close(xmlName)
		}
		return
	}
	if o.query && (jsonName == "Messages" || jsonName == "QueueUrls") {
		jsonName = strings.ToLower(jsonName[:1]) + jsonName[1:]
	}
	o.open(jsonName)
	o.buf = append(o.buf, '[')
	for i := range n {
		o.separate()
		value(i)
	}
	o.buf = append(o.buf, ']')
}

// mapNames are the names of a map in JSON, and those of its entries and their keys in XML.
type mapNames struct{ json, entry, key string }

var (
	attributesMap        = mapNames{"Attributes", "Attribute", "Name"}
	messageAttributesMap = mapNames{"MessageAttributes", "MessageAttribute", "Name"}
	tagsMap              = mapNames{"Tags", "Tag", "Key"}
)

// entries writes a map of n values, unless it is empty.
func (o *output) entries(names mapNames, n int, key func(i int) []byte, value func(i int)) {
	switch {
	case n == 0:
	case o.query:
		o.list(names.json, names.entry, n, func(i int) {
			o.object(func() {
				o.bytes(names.key, key(i))
				o.open("Value")
				value(i)
				o.close("Value")
			})
		})
	default:
		o.open(names.json)
		o.object(func() {
			for i := range n {
				o.separate()
				o.value(key(i))
				o.buf = append(o.buf, ':')
				value(i)
			}
		})
	}
}

// pairs writes a map of texts, unless it is empty.
func (o *output) pairs(names mapNames, all []pair) {
	o.entries(names, len(all), func(i int) []byte { return all[i].name }, func(i int) { o.value(all[i].value) })
}
