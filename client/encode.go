package client

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
	"slices"
	"sync"

	"queend/api/jsonscan"
	"queend/api/wire"
)

var scratch = sync.Pool{New: func() any { return new([]byte) }}

// encode marshals v without escaping HTML characters. A body that is JSON already keeps its white space.
func encode(v any) ([]byte, error) {
	if raw, ok := v.(json.RawMessage); ok && json.Valid(raw) {
		return raw, nil
	}
	switch v.(type) {
	case *pushBody, *ackBody:
		buf := scratch.Get().(*[]byte)
		defer scratch.Put(buf)
		if text, err := shapes[reflect.TypeOf(v)].append((*buf)[:0], reflect.ValueOf(v).Elem()); err == nil {
			if len(text) <= 1<<20 { // the pool keeps no large buffer
				*buf = text
			}
			return bytes.Clone(text), nil // net/http may still read a body after its request has ended
		}
	}
	return wire.Marshal(v)
}

// append writes v as [wire.Marshal] does.
func (sh *shape) append(dst []byte, v reflect.Value) (_ []byte, err error) {
	switch {
	case sh.kind == reflect.String:
		return jsontext.AppendQuote(dst, v.String())
	case sh.isRaw:
		dst = slices.Grow(dst, v.Len()+len(`{"":}`))
		if isCompact(v.Bytes(), dst[len(dst):]) {
			return append(dst, v.Bytes()...), nil
		}
	case sh.kind == reflect.Slice && !v.IsNil():
		dst = append(dst, '[')
		for i := 0; i < v.Len() && err == nil; i++ {
			dst, err = sh.elem.append(separate(dst), v.Index(i))
		}
		return append(dst, ']'), err
	case sh.kind == reflect.Struct:
		dst = append(dst, '{')
		for i := 0; i < len(sh.fields) && err == nil; i++ {
			f := &sh.fields[i]
			if member := v.Field(f.index); !f.optional || !isEmpty(member) {
				dst = append(append(append(separate(dst), '"'), sh.keys[i]...), `":`...)
				dst, err = f.append(dst, member)
			}
		}
		return append(dst, '}'), err
	}
	text, err := wire.Marshal(v.Addr().Interface())
	return append(dst, text...), err
}

// isEmpty reports whether an optional member is left out.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		return v.Len() == 0
	case reflect.Struct:
		return v.Addr().Interface().(interface{ IsZero() bool }).IsZero() // a time, in any zone
	}
	return v.IsZero()
}

// isCompact reports whether raw is one valid value without white space. It may miss some. It overwrites room.
func isCompact(raw, room []byte) bool {
	var member [1]jsonscan.Value
	s, err := jsonscan.New(append(append(append(room, `{"":`...), raw...), '}'))
	return err == nil && s.Members([]string{""}, member[:]) && len(member[0].Raw) == len(raw)
}

// separate appends a comma, unless an object or an array has just begun.
func separate(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '{' || last == '[' {
		return dst
	}
	return append(dst, ',')
}
