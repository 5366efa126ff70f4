package linear

import (
	"errors"
	"strings"
	"testing"
)

func TestKeyModelTellsRightFromWrong(t *testing.T) {
	put := func(value, expect, version int64) keyCall {
		return keyCall{op: "put", value: value, expect: expect, applied: true, row: keyRow{value, version}}
	}
	get := func(value, version int64) keyCall {
		return keyCall{op: "get", expect: anyVersion, row: keyRow{value, version}}
	}
	refused := func(expect int64, row keyRow) keyCall { return keyCall{op: "put", value: 9, expect: expect, row: row} }
	remove := keyCall{op: "delete", expect: 1, applied: true}
	lost := func(c keyCall) keyCall { return keyCall{op: c.op, value: c.value, expect: c.expect, lost: true} }
	overlapping := func(c keyCall) keyCall { c.call = -15; return c }
	first := put(1, 0, 1)
	for name, calls := range map[string][]keyCall{
		"ok: a swap and a loser":                {first, put(2, 1, 5), refused(1, keyRow{2, 5})},
		"ok: an old value during a write":       {first, put(2, 1, 2), overlapping(get(1, 1))},
		"ok: a lost put takes effect late":      {first, lost(put(2, 1, 0)), get(1, 1), get(2, 2)},
		"ok: a lost put never does":             {first, lost(put(2, 1, 0)), get(1, 1)},
		"ok: a lost delete takes effect":        {first, lost(remove), get(1, 1), get(0, 0)},
		"ok: a lost delete comes too late":      {first, lost(remove), put(2, 1, 2), get(2, 2)},
		"no: a stale read":                      {first, put(2, 1, 2), get(1, 1)},
		"no: an acknowledged write is gone":     {first, get(0, 0)},
		"no: two swaps of one version":          {first, put(2, 1, 2), overlapping(put(3, 1, 3))},
		"no: a refusal without a reason":        {first, refused(1, keyRow{1, 1})},
		"no: a version repeats after a delete":  {first, remove, put(2, 0, 1)},
		"no: a lost put is seen and then gone":  {first, lost(put(2, 1, 0)), get(2, 2), get(1, 1)},
		"no: a lost put takes effect twice":     {lost(put(1, anyVersion, 0)), get(1, 1), put(2, 1, 2), get(1, 3)},
		"no: a lost put ignores its condition":  {first, lost(put(2, 0, 0)), get(2, 2)},
		"no: a value that nobody has ever sent": {first, get(7, 2)},
	} {
		for i := range calls {
			calls[i].call, calls[i].ret = calls[i].call+int64(20*i), int64(20*i+10)
		}
		if err := checkKey(calls); (err == nil) != strings.HasPrefix(name, "ok") || errors.Is(err, ErrUndecided) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
