package kvapi

import (
	"errors"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/engine"
	"queend/internal/kv"
)

// The functions here check the types of members. The broker checks their values.

// decodeBatch reads the body of POST /api/v1/kv.
func decodeBatch(body []byte, top httpx.Place, maxOps, maxKeys int) (ops []kv.Op, err error) {
	err = httpx.ReadBatch(body, top, func(s *jsonscan.Scanner, at httpx.Place) (err error) {
		ops, err = ReadOperations(s, at, maxOps, maxKeys)
		return err
	})
	return ops, kvDialect.badBody(err)
}

// ReadOperations consumes the array of operations at the scanner. They do not point into its text. The
// error is a *engine.Rejection, or one of the scanner.
func ReadOperations(s *jsonscan.Scanner, at httpx.Place, maxOps, maxKeys int) (ops []kv.Op, err error) {
	err = kvDialect.readOperations(s, at, maxOps, func(m *members) *engine.Rejection {
		op := kv.Op{Kind: kv.Kind(text(m.get("op"))), Namespace: text(m.get("ns"))}
		if op.Kind != kv.GetMany && op.Kind != kv.GetPrefix {
			op.Key = text(m.get("key"))
		}
		rejected := readOperation(m, &op, maxKeys)
		ops, maxKeys = append(ops, op), maxKeys-len(op.Keys)
		return rejected
	})
	return ops, err
}

// readOperation fills in all that follows from the kind of op.
func readOperation(m *members, op *kv.Op, maxKeys int) *engine.Rejection {
	if m.namesTenant() {
		return kvDialect.tenantNamed()
	}
	switch op.Kind {
	case kv.GetMany:
		return readKeys(m.get("keys"), op, maxKeys)
	case kv.GetPrefix:
		q, rejected := readListing(m)
		op.Key, op.After, op.Limit, op.KeysOnly = q.Prefix, q.After, q.Limit, q.KeysOnly
		return rejected
	case kv.Put, kv.PutIfAbsent, kv.Incr:
		if rejected := readExpiry(m, op); rejected != nil {
			return rejected
		}
		if op.Kind == kv.Incr {
			op.Delta, op.Min, op.Max = m.number("delta"), m.number("min"), m.number("max")
		} else {
			op.Value = compact(m.get("value"))
		}
		return readCondition(m, op)
	case kv.Delete, kv.Check:
		return readCondition(m, op)
	}
	return nil
}

// number returns the text of a member that should be a number, or "" if it is absent or null.
func (m *members) number(name string) string {
	if !m.set(name) {
		return ""
	}
	return string(m.get(name).Raw)
}

var errTooManyKeys = errors.New("too many keys")

func readKeys(v jsonscan.Value, op *kv.Op, maxKeys int) *engine.Rejection {
	if v.Kind != jsonscan.Array {
		return kvDialect.invalid("bad_request", "keys must be an array")
	}
	s := v.Scanner()
	if s.Array(func(i int) error {
		if i == maxKeys {
			return errTooManyKeys
		}
		key, err := s.Value()
		op.Keys = append(op.Keys, text(key))
		return err
	}) != nil {
		return kvDialect.invalid("too_many_keys", "the call names more keys than QUEEN_KV_MAX_KEYS_PER_CALL allows, or than 256 in a transaction")
	}
	return nil
}

// defaultPage is the number of rows of a page without a limit.
const defaultPage = 100

// readListing reads the members that getPrefix and the listing share.
func readListing(m *members) (q kv.Listing, rejected *engine.Rejection) {
	q = kv.Listing{Prefix: text(m.get("prefix")), After: text(m.get("after")), Limit: defaultPage}
	var ok bool
	if q.KeysOnly, ok = m.flag("keysOnly"); !ok {
		return q, kvDialect.invalid("bad_request", "keysOnly must be true or false")
	}
	if m.set("after") && q.After == "" && string(m.get("after").Raw) != `""` {
		return q, kvDialect.invalid("bad_request", "after must be a string")
	}
	if m.set("limit") {
		if q.Limit, ok = whole(m.get("limit")); !ok {
			return q, kvDialect.invalid("bad_request", "limit must be a whole number")
		}
	}
	return q, nil
}

func readExpiry(m *members, op *kv.Op) *engine.Rejection {
	if m.has("ttlSeconds") {
		if op.TTLSeconds = m.wholeOr("ttlSeconds", -1); op.TTLSeconds <= 0 {
			return kvDialect.invalid("bad_ttl", "ttlSeconds must be a whole number above 0")
		}
	}
	if forever, _ := m.flag("forever"); forever == m.has("ttlSeconds") {
		return kvDialect.invalid("expiry_not_specified", "give either ttlSeconds or forever:true")
	}
	return nil
}

func readCondition(m *members, op *kv.Op) *engine.Rejection {
	if m.has("expect") {
		op.Expect = new(m.wholeOr("expect", -1))
	}
	var ok bool
	if op.Required, ok = m.flag("required"); !ok {
		return kvDialect.invalid("bad_request", "required must be true or false")
	}
	return nil
}

var errNoObject = errors.New("the body must be an object")

// readObject reads a body that is one object. With optional, it may also be empty or null.
func readObject(body []byte, top httpx.Place, optional bool) (*members, error) {
	m := new(members)
	s, err := jsonscan.New(body)
	switch {
	case err != nil, optional && s.End() == nil:
	case s.Kind() == jsonscan.Object:
		err = readMembers(&s, top, m)
	case optional && s.Kind() == jsonscan.Null:
		_, err = s.Value()
	default:
		err = errNoObject
	}
	if err == nil {
		err = s.End()
	}
	return m, kvDialect.badBody(err)
}

// decodeForPath completes an operation whose kind and key come from the request line.
func decodeForPath(body []byte, top httpx.Place, op *kv.Op) error {
	m, err := readObject(body, top, op.Kind == kv.Delete)
	if err != nil {
		return err
	}
	if m.has("op") || m.has("ns") || m.has("namespace") || m.has("key") {
		return kvDialect.invalid("field_in_path", "the method and the path give op, ns and key, so the body must not")
	}
	if rejected := readOperation(m, op, 0); rejected != nil {
		return rejected
	}
	return kvDialect.badBody(m.ignoreUnread(top))
}

// decodeListing reads the body of POST /api/v1/resources/kv/list.
func decodeListing(body []byte, top httpx.Place) (kv.Listing, error) {
	m, err := readObject(body, top, false)
	if err != nil {
		return kv.Listing{}, err
	}
	q, rejected := readListing(m)
	q.Namespace = text(m.get("namespace"))
	var ok bool
	q.IncludeExpired, ok = m.flag("includeExpired")
	switch {
	case rejected != nil:
		return q, rejected
	case m.namesTenant():
		return q, kvDialect.tenantNamed()
	case !ok:
		return q, kvDialect.invalid("bad_request", "includeExpired must be true or false")
	case m.set("prefix") && q.Prefix == "" && string(m.get("prefix").Raw) != `""`:
		return q, kvDialect.invalid("bad_request", "prefix must be a string")
	}
	return q, kvDialect.badBody(m.ignoreUnread(top))
}
