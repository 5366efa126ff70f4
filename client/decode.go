package client

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"queend/api/jsonscan"
	"queend/api/wire"
)

// A busy client would spend most of its time in encoding/json, so it reads and writes the types in shapes directly.
// Whatever is unusual or invalid is left to that package, which therefore defines every result and every error.

var errUnusual = errors.New("the JSON does not have its usual form")

// shapes has the bodies and responses of frequent calls. Their structs must embed none, and their tags may have no
// options but omitempty and omitzero.
var shapes = shapesOf(
	new(pushBody), new(ackBody),
	new([]Pushed), new(Claimed), new([]Acked), new(Job), new(JobPage), new(wire.JobList), new(wire.ProgressStored),
)

// shape describes the JSON of a Go type.
type shape struct {
	kind   reflect.Kind // Invalid for a type with its own methods for JSON
	isRaw  bool         // it is a json.RawMessage
	elem   *shape       // of a slice or a pointer
	fields []field      // of a struct
	keys   []string     // of the fields, followed by those that the broker sends and the struct lacks
}

type field struct {
	*shape
	index    int
	optional bool
}

// shapesOf maps the types of pointers to the shapes of what they point to.
func shapesOf(pointers ...any) map[reflect.Type]*shape {
	all := map[reflect.Type]*shape{}
	for _, p := range pointers {
		all[reflect.TypeOf(p)] = shapeOf(reflect.TypeOf(p).Elem())
	}
	return all
}

func shapeOf(t reflect.Type) *shape {
	switch reflect.New(t).Interface().(type) {
	case json.Unmarshaler, json.Marshaler, encoding.TextUnmarshaler, encoding.TextMarshaler:
		return &shape{isRaw: t == reflect.TypeFor[json.RawMessage]()}
	}
	sh := &shape{kind: t.Kind()}
	switch sh.kind {
	case reflect.Slice, reflect.Pointer:
		sh.elem = shapeOf(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if key, options, _ := strings.Cut(f.Tag.Get("json"), ","); f.IsExported() && key != "-" {
				sh.fields = append(sh.fields, field{shapeOf(f.Type), f.Index[0], options != ""})
				sh.keys = append(sh.keys, cmp.Or(key, f.Name))
			}
		}
	}
	if t == reflect.TypeFor[Message]() {
		sh.keys = append(sh.keys, "traceId", "producerSub")
	}
	return sh
}

// decodeUsual reports whether it has decoded a response into out. Otherwise it has not changed that.
func decodeUsual(body []byte, out any) bool {
	sh, v := shapes[reflect.TypeOf(out)], reflect.ValueOf(out)
	if sh == nil || v.IsNil() || !v.Elem().IsZero() {
		return false
	}
	s, err := jsonscan.New(body)
	if err != nil || sh.decode(&s, v.Elem(), v.Elem(), len(body)) != nil || s.End() != nil {
		v.Elem().SetZero()
		return false
	}
	return true
}

// decode reads a value of about size bytes into v. before is the same place in the previous element of a list, or else
// v. Equal strings share its memory. Nothing points into the response, so one message does not keep all in memory.
func (sh *shape) decode(s *jsonscan.Scanner, v, before reflect.Value, size int) error {
	switch {
	case sh.kind == reflect.Struct && s.Kind() == jsonscan.Object:
		return s.Object(func(key []byte) error {
			if i := sh.indexOf(string(key)); i >= 0 {
				f := sh.fields[i]
				return f.decode(s, v.Field(f.index), before.Field(f.index), size)
			}
			return nil
		})
	case sh.kind == reflect.Slice && s.Kind() == jsonscan.Array && v.IsNil():
		return sh.elem.decodeList(s, v, size)
	}
	value, err := s.Value()
	if err != nil {
		return err
	}
	return sh.set(value, v, before)
}

// set is decode for a value that has been scanned.
func (sh *shape) set(value jsonscan.Value, v, before reflect.Value) error {
	switch {
	case sh.kind == reflect.String && value.Kind == jsonscan.String:
		text, err := value.Text()
		if same := before.String(); same == string(text) {
			v.SetString(same)
		} else {
			v.SetString(string(text))
		}
		return err
	case sh.kind == reflect.String && value.Kind == jsonscan.Null:
	case sh.kind == reflect.Bool && value.Kind == jsonscan.Bool:
		v.SetBool(value.Raw[0] == 't')
	case sh.kind == reflect.Int, sh.kind == reflect.Int64:
		n, err := value.Int64()
		if err != nil || v.OverflowInt(n) {
			return errUnusual
		}
		v.SetInt(n)
	case sh.isRaw:
		v.SetBytes(bytes.Clone(value.Raw))
	case sh.kind == reflect.Pointer && value.Kind != jsonscan.Null && v.IsNil():
		v.Set(reflect.New(v.Type().Elem()))
		return sh.elem.set(value, v.Elem(), v.Elem())
	case sh.kind == reflect.Struct && value.Kind == jsonscan.Object:
		return sh.decode(new(value.Scanner()), v, before, len(value.Raw))
	default:
		return json.Unmarshal(value.Raw, v.Addr().Interface())
	}
	return nil
}

// decodeList reads an array of sh into list.
func (sh *shape) decodeList(s *jsonscan.Scanner, list reflect.Value, size int) error {
	const mostReserved = 1024
	values := make([]jsonscan.Value, len(sh.keys))
	list.Set(reflect.MakeSlice(list.Type(), 0, 1))
	return s.Array(func(i int) error {
		if i == 1 {
			second, err := new(*s).Value()
			if err != nil {
				return err
			}
			list.Grow(min(size/len(second.Raw), mostReserved))
		}
		list.Grow(1)
		list.SetLen(i + 1)
		v, before := list.Index(i), list.Index(max(i-1, 0))
		if !s.Members(sh.keys, values) {
			return sh.decode(s, v, before, 0)
		}
		for k, f := range sh.fields {
			if values[k].Kind != 0 && f.set(values[k], v.Field(f.index), before.Field(f.index)) != nil {
				return errUnusual
			}
		}
		return nil
	})
}

// indexOf returns the field for a key, or -1. Like encoding/json, it ignores case unless a field has exactly that key.
func (sh *shape) indexOf(key string) int {
	keys := sh.keys[:len(sh.fields)]
	i := slices.Index(keys, key)
	if i < 0 {
		i = slices.IndexFunc(keys, func(own string) bool { return strings.EqualFold(own, key) })
	}
	return i
}
