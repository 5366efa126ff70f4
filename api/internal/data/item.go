package data

import (
	"errors"
	"fmt"
	"strings"

	"queend"
	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// last returns the last item, or nil if there is none.
func last(items []produce.PushItem) *produce.PushItem {
	if len(items) == 0 {
		return nil
	}
	return &items[len(items)-1]
}

// itemRules are the differences between the items of a push and of a transaction.
type itemRules struct {
	needPayload bool // if false, a missing payload is {}
	dataAlias   bool // "data" is an alias of "payload"
	inline      bool // the item is an operation, and so has a type
}

var (
	pushItemFields        = itemRules{needPayload: true}
	transactionItemFields = itemRules{dataAlias: true}
	inlineItemFields      = itemRules{dataAlias: true, inline: true}
)

// fieldError is an error in one field of a value. It prints as ".field problem".
type fieldError struct{ text string }

func (e fieldError) Error() string { return e.text }

func errField(field, problem string) error { return fieldError{"." + field + " " + problem} }

// errorIn prefixes err with the location of the value in the body.
func errorIn(where string, err error) error {
	if _, ok := errors.AsType[fieldError](err); ok {
		return fmt.Errorf("%s%w", where, err)
	}
	return fmt.Errorf("%s: %w", where, err)
}

// nameProblem describes why a value is not a valid name.
func nameProblem(err error) string {
	switch {
	case errors.Is(err, jsonscan.ErrControl):
		return "has a control character"
	case errors.Is(err, jsonscan.ErrSurrogate):
		return "has half of a surrogate pair"
	}
	return "must be a string"
}

var errQueueRequired = errField("queue", "is required")

// NameField reads a name or an id. It returns nil for null.
func NameField(v jsonscan.Value, field string) ([]byte, error) {
	if v.Kind == jsonscan.Null {
		return nil, nil
	}
	text, err := v.Name()
	if err != nil {
		return nil, errField(field, nameProblem(err))
	}
	if text == nil {
		text = []byte{}
	}
	return text, nil
}

// Items is a member of a body that has the items of a push.
type Items []produce.PushItem

// Decode implements httpx.Decoder.
func (items *Items) Decode(f httpx.Field) error {
	if f.Value.Kind != jsonscan.Array {
		return fmt.Errorf("%s must be an array", f.Key)
	}
	*items = Items{}
	return httpx.ReadArray(new(f.Value.Scanner()), f.Max, fmt.Errorf("%s has more than %d elements", f.Key, f.Max),
		func(i int, v jsonscan.Value) error {
			if v.Kind != jsonscan.Object {
				return fmt.Errorf("%s[%d] must be an object", f.Key, i)
			}
			item, err := decodeItem(new(v.Scanner()), f.Inner, pushItemFields, last(*items))
			if err != nil {
				return errorIn(fmt.Sprintf("%s[%d]", f.Key, i), err)
			}
			*items = append(*items, item)
			return nil
		})
}

// decodeItem decodes the message object at s. Names equal to those of before, which may be nil, are
// reused to avoid allocations.
func decodeItem(s *jsonscan.Scanner, at httpx.Place, rules itemRules, before *produce.PushItem) (produce.PushItem, error) {
	var it produce.PushItem
	if before == nil {
		before = &it
	}
	var hasQueue bool
	err := s.Object(func(key []byte) error {
		switch string(key) {
		case "queue", "partition", "transactionId", "payload", "headers", "traceId", "delayMs", "deliverAt", "priority",
			"ttlSeconds", "preset", "replace":
		default:
			if string(key) == "data" && rules.dataAlias {
				break
			}
			if string(key) == "type" && rules.inline {
				return nil
			}
			return at.Ignore(string(key), s.Kind())
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		return setItemField(&it, &hasQueue, before, string(key), v)
	})
	if err != nil {
		return it, err
	}
	if !hasQueue {
		return it, errQueueRequired
	}
	if err := at.CheckOptions(it.Queue, it.Options); err != nil {
		return it, errField("priority", err.Error())
	}
	if it.Delay != nil && !it.Delay.Absolute && it.Delay.Micros <= 0 {
		it.Delay = nil
	}
	if it.Payload == nil {
		if rules.needPayload {
			return it, errField("payload", "is required")
		}
		it.Payload = []byte("{}")
	}
	return it, nil
}

func setItemField(it *produce.PushItem, hasQueue *bool, before *produce.PushItem, key string, v jsonscan.Value) error {
	switch key {
	case "payload":
		it.Payload = v.Raw
		return nil
	case "data":
		if it.Payload == nil {
			it.Payload = v.Raw
		}
		return nil
	case "headers":
		return SetHeaders(it, v)
	case "traceId":
		it.TraceID = traceIDOf(httpx.ScalarText(v))
		return nil
	case "delayMs", "deliverAt":
		return setDelay(it, key, v)
	case "priority", "ttlSeconds":
		httpx.ReadOption(key, v, &it.Options)
		return nil
	case "replace":
		it.Replace = string(v.Raw) == "true"
		if v.Kind != jsonscan.Bool && v.Kind != jsonscan.Null {
			return errField(key, "must be true or false")
		}
		return nil
	case "preset":
		it.Jobs = httpx.IsJobsPreset(v)
		if !it.Jobs && v.Kind != jsonscan.Null {
			return errField(key, httpx.NotAPreset)
		}
		return nil
	}
	text, err := NameField(v, key)
	if err != nil || text == nil {
		return err
	}
	switch key {
	case "queue":
		it.Queue, *hasQueue = sameText(text, before.Queue), true
	case "partition":
		it.Partition = sameText(text, before.Partition)
	case "transactionId":
		it.TxnID = text
	}
	return nil
}

// setDelay reads delayMs or deliverAt.
func setDelay(it *produce.PushItem, key string, v jsonscan.Value) error {
	if v.Kind == jsonscan.Null {
		return nil
	}
	if it.Delay != nil {
		return errField("delayMs", "and deliverAt exclude each other")
	}
	if key == "deliverAt" {
		at, ok := consume.ParseTime(httpx.ScalarText(v))
		it.Delay = &produce.Delay{Micros: at, Absolute: true}
		if !ok {
			return errField(key, "is "+httpx.NotATime)
		}
		return nil
	}
	micros, ok := httpx.DelayMicros(v)
	it.Delay = &produce.Delay{Micros: micros}
	if !ok {
		return errField(key, "must be a number")
	}
	return nil
}

// traceIDOf parses a UUID, also in the 32-digit form of W3C Trace Context. Other text gives the
// zero id, because only 16 bytes can be stored and a bad trace id must not reject a message.
func traceIDOf(text string) queend.ID {
	if len(text) == 32 {
		text = strings.Join([]string{text[:8], text[8:12], text[12:16], text[16:20], text[20:]}, "-")
	}
	id, err := queend.ParseID(text)
	if err != nil {
		return queend.ID{}
	}
	return id
}

// sameText converts text to a string. It returns known, without allocating, if they are equal.
func sameText(text []byte, known string) string {
	if string(text) == known {
		return known
	}
	return string(text)
}

// SetHeaders validates the headers of a message and sets them on it (A1).
func SetHeaders(it *produce.PushItem, v jsonscan.Value) error {
	if v.Kind == jsonscan.Null {
		return nil
	}
	err := httpx.CheckHeaders(v)
	switch {
	case errors.As(err, new(*jsonscan.Error)):
		return err
	case err != nil:
		return errField("headers", err.Error())
	}
	it.Headers = v.Raw
	return nil
}
