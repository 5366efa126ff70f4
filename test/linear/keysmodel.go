package linear

import (
	"fmt"
	"strings"

	"github.com/anishathalye/porcupine"
)

// keyRow is a row of the key-value store. The zero value stands for none.
type keyRow struct{ Value, Version int64 }

// anyVersion is the expect of a call that has no precondition.
const anyVersion = -1

// keyCall is a get, a put or a delete of one key, with its response.
type keyCall struct {
	op            string
	value, expect int64
	call, ret     int64

	lost    bool // it has no response, and may take effect at any later time
	applied bool
	row     keyRow // that it has read or written, or that made it fail
}

// keyState is the state of one key.
type keyState struct {
	row     keyRow
	highest int64 // of the versions that it has had
	ended   bool  // all answered calls are over
}

// step is the sequential model (K3, K6). A lost call that has no effect is placed after the end, so that
// Porcupine need not try it everywhere.
func (s keyState) step(c keyCall) (ok bool, next keyState) {
	holds := c.expect == anyVersion || c.expect == s.row.Version
	switch {
	case c.op == "end" || s.ended:
		return c.op == "end" || c.lost, keyState{ended: true}
	case c.op == "get" || !holds:
		return !c.lost && !c.applied && c.row == s.row, s
	case !c.applied && !c.lost:
		return false, s
	case c.op == "delete":
		return true, keyState{highest: s.highest}
	}
	return c.row.Value == c.value && c.row.Version > s.highest, keyState{row: c.row, highest: c.row.Version}
}

var keyModel = porcupine.Model{
	Init: func() any { return keyState{} },
	Step: func(s, c, _ any) (bool, any) { return s.(keyState).step(c.(keyCall)) },
}

// checkKey checks the calls on one key. It leaves out the lost puts whose value no response shows:
// every response that depends on the row contains it, or follows from an expected version.
func checkKey(calls []keyCall) error {
	versions, end := map[int64]int64{}, int64(0) // by value
	for _, c := range calls {
		versions[c.row.Value], end = c.row.Version, max(end, c.ret+1)
	}
	history := []porcupine.Operation{{Input: keyCall{op: "end"}, Call: end, Return: end}}
	for _, c := range calls {
		if c.lost {
			c.row, c.ret = keyRow{c.value, versions[c.value]}, end+1
		}
		if !c.lost || c.op == "delete" || c.op == "put" && c.row.Version != 0 {
			history = append(history, porcupine.Operation{Input: c, Call: c.call, Return: c.ret})
		}
	}
	switch porcupine.CheckOperationsTimeout(keyModel, history, checkLimit) {
	case porcupine.Unknown:
		return ErrUndecided
	case porcupine.Illegal:
		var text strings.Builder
		for _, c := range calls {
			fmt.Fprintf(&text, "\n%+v", c)
		}
		return fmt.Errorf("no order explains these calls:%s", &text)
	}
	return nil
}
