package httpx

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"queend/api/jsonscan"
	"queend/api/wire"
)

// A body is decoded into a struct, from which its schema in openapi.json is generated too. The json tag of a
// field names its member, and omitempty marks one that may be left out. Null counts as absent. These tags
// say more:
//
//	body:"required"  an absent member is refused; without this, the handler words the refusal itself
//	body:"null"      null is decoded like any other value, so most types refuse it
//	body:"filter"    an empty value is refused, because ignoring it would select more than the client meant
//	max:"1024"       the most elements of a List, instead of MaxItems
//	schema:"any"     what openapi.json shows for a type that does not tell (schemaTypes in the tests of api)
//
// A field is a string, which must be a valid name, a bool, an int64, a json.RawMessage, a jsonscan.Value that
// the handler checks later, a wire.Instant or ExactInstant, a Decoder, or a pointer to one of these. Raw values point
// into the body.

// Field is a member of an object while it is decoded.
type Field struct {
	Key   string
	Value jsonscan.Value
	Inner Place // of the objects in Value
	Max   int   // of the elements of a List; 0 means MaxItems

	strict bool // unknown members of the objects in Value are refused
}

// Decoder is a type that decodes itself. Its errors name the member.
type Decoder interface{ Decode(f Field) error }

// Decode decodes the body into a pointer to a struct, as the flags of the route say.
func (r *Request) Decode(into any) error { return r.decode(into, r.Route.Flags) }

func (r *Request) decode(into any, flags Flag) error {
	if flags&Strict != 0 {
		r.onlyParameters()
		if r.Query.bad != nil {
			return r.Query.bad
		}
	}
	content := bytes.TrimSpace(r.JSONBody())
	null := string(content) == "null" || string(content) == "[]"
	if flags&OptionalBody != 0 && len(content) == 0 || flags&NullBody != 0 && null {
		return nil
	}
	if err := r.Top().Decode(r.JSONBody(), into, flags&Strict != 0); err != nil {
		return r.InvalidBody(err)
	}
	return nil
}

// Decode decodes a JSON object into a pointer to a struct. It refuses unknown members that are mistakes, and
// all of them if strict is set.
func (p Place) Decode(object []byte, into any, strict bool) error {
	s, err := ScanObject(object, ErrObject)
	if err != nil {
		return err
	}
	target := reflect.ValueOf(into).Elem()
	members := membersOf(target.Type())
	var sent uint64 // a bit for each of members
	err = s.Object(func(key []byte) error {
		v, err := s.Value()
		i := slices.IndexFunc(members, func(m member) bool { return m.key == string(key) })
		switch {
		case err != nil:
			return err
		case i < 0:
			if err := p.Ignore(string(key), v.Kind); err != nil || !strict {
				return err
			}
			return fmt.Errorf("%.64s is not known to this route", key)
		case v.Kind == jsonscan.Null && !members[i].has("null"):
			return nil
		case members[i].has("filter") && (v.Kind == jsonscan.Null || ScalarText(v) == ""):
			return errors.New(members[i].key + " is " + emptyFilter)
		}
		m := &members[i]
		sent |= 1 << i
		return Field{m.key, v, p.In(m.key), m.max, strict}.store(target.FieldByIndex(m.index))
	})
	if err == nil {
		err = s.End()
	}
	for i, m := range members {
		if err == nil && sent&(1<<i) == 0 && m.has("required") {
			return errors.New(m.key + " is required")
		}
	}
	return err
}

func (f Field) store(field reflect.Value) error {
	if field.Kind() == reflect.Pointer {
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	switch into := field.Addr().Interface().(type) {
	case *string:
		return ReadText(f.Key, f.Value, into)
	case *bool:
		return ReadBool(f.Key, f.Value, into)
	case *int64:
		return ReadInt(f.Key, f.Value, into)
	case *wire.ExactInstant:
		return (*Time)(into).Decode(f)
	case *wire.Instant:
		return (*Time)(into).Decode(f)
	case *json.RawMessage:
		*into = f.Value.Raw
	case *jsonscan.Value:
		*into = f.Value
	default:
		return into.(Decoder).Decode(f)
	}
	return nil
}

// member is what the tags of a field say.
type member struct {
	key   string
	index []int
	rules []string // the words of the tag body
	max   int
}

func (m *member) has(rule string) bool { return slices.Contains(m.rules, rule) }

var memberCache sync.Map // has the result of membersOf for each type

func membersOf(t reflect.Type) (members []member) {
	if cached, ok := memberCache.Load(t); ok {
		return cached.([]member)
	}
	for _, f := range reflect.VisibleFields(t) {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		most, _ := ParseInteger(f.Tag.Get("max"))
		if key != "" {
			members = append(members, member{key, f.Index, strings.Fields(f.Tag.Get("body")), int(most)})
		}
	}
	memberCache.Store(t, members)
	return members
}
