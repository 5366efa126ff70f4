package httpx

import (
	"errors"
	"fmt"
	"testing"
)

type testElement struct {
	N int64 `json:"n" body:"required"`
}

func (e testElement) Check() (int64, error) {
	if e.N < 0 {
		return 0, errors.New("n is negative")
	}
	return e.N, nil
}

type testBody struct {
	Name   string                   `json:"name,omitempty"`
	Note   Text                     `json:"note,omitempty"`
	Prefix string                   `json:"prefix,omitempty" body:"filter"`
	DryRun bool                     `json:"dryRun,omitempty" body:"null"`
	List   List[testElement, int64] `json:"list,omitempty" max:"2"`
}

func TestABodyIsDecodedAsItsTagsSay(t *testing.T) {
	f := func(strict bool, object, want string) {
		t.Helper()
		var body testBody
		err := Place{}.Decode([]byte(object), &body, strict)
		got := fmt.Sprint(body)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: %q, want %q", object, got, want)
		}
	}
	f(true, `{"name":"a","note":"\t","prefix":"p","dryRun":true,"list":[{"n":0},{"n":6e1}]}`, "{a \t p true [0 60]}")
	f(true, `{"name":null,"prefix":null,"list":null}`, "{   false []}")
	f(false, `{"Name":"a"}`, "{   false []}")
	f(true, `{"Name":null}`, "Name is not known to this route")
	f(false, `{"name":"\t"}`, "name is a string with a control character")
	f(false, `{"prefix":""}`, "prefix is empty; leave it out to choose all")
	f(false, `{"dryRun":null}`, "dryRun is not true or false")
	f(false, `{"list":{}}`, "list must be an array")
	f(true, `{"list":[{"n":1,"m":1}]}`, "list[0]: m is not known to this route")
	f(false, `{"list":[7]}`, "list[0]: must be an object")
	f(false, `{"list":[{"n":1},{"n":null}]}`, "list[1]: n is required")
	f(false, `{"list":[{"n":-1}]}`, "list[0]: n is negative")
	f(false, `{"list":[{"n":1},{"n":2},{"n":3}]}`, "list has more than 2 elements")
	f(false, `{} x`, "text after the value at byte 3")
}

func TestAListReservesNoMemoryForElementsThatAreNoObjects(t *testing.T) {
	var body struct {
		List List[testElement, int64] `json:"list"`
	}
	err := Place{}.Decode([]byte(`{"list":[0,0,0,0]}`), &body, false)
	if err == nil || cap(body.List) > 0 {
		t.Errorf("room for %d elements, and the error %v", cap(body.List), err)
	}
}
