package httpx

import (
	"bytes"
	"fmt"

	"queend/api/jsonscan"
	"queend/internal/queue/consume"
)

// Text is a string that, unlike a name, may contain any character.
type Text string

func (t *Text) Decode(f Field) error {
	text, err := f.Value.String()
	if err != nil {
		return fmt.Errorf("%s is %w", f.Key, err)
	}
	*t = Text(text)
	return nil
}

// Time is a time that a client has sent as text, in microseconds since 1970.
type Time int64

func (t *Time) Decode(f Field) error {
	at, ok := consume.ParseTime(ScalarText(f.Value))
	if !ok {
		return fmt.Errorf("%s is %s", f.Key, NotATime)
	}
	*t = Time(at)
	return nil
}

// Element is the struct for an object in an array. Check validates it, and returns what the broker takes.
type Element[T any] interface{ Check() (T, error) }

// List is an array of objects. It keeps only the result of each Check, so that a long array is in memory once.
// A List that was sent is not nil.
type List[E Element[T], T any] []T

// Element tells the generator of openapi.json the type of the objects.
func (List[E, T]) Element() any { return *new(E) }

func (l *List[E, T]) Decode(f Field) error {
	if f.Value.Kind != jsonscan.Array {
		return fmt.Errorf("%s must be an array", f.Key)
	}
	s, most, tooMany := f.Value.Scanner(), MaxItems, ErrTooManyItems
	if f.Max > 0 {
		most, tooMany = f.Max, fmt.Errorf("%s has more than %d elements", f.Key, f.Max)
	}
	*l = make([]T, 0, min(CountElements(s), most, bytes.Count(f.Value.Raw, []byte("{")))) // as ReserveItems counts
	var element, empty E
	return ReadArray(&s, most, tooMany, func(i int, v jsonscan.Value) error {
		element = empty
		var checked T
		err := f.Inner.Decode(v.Raw, &element, f.strict)
		if err == nil {
			checked, err = element.Check()
		}
		if err != nil {
			return fmt.Errorf("%s[%d]: %w", f.Key, i, err)
		}
		*l = append(*l, checked)
		return nil
	})
}
