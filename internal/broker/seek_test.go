package broker

import (
	"testing"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/state"
	"queend/test/shortcut"
)

func (r *rig) seek(group string, to admin.SeekTarget) int {
	r.Helper()
	n, err := shortcut.SeekQueue(r.Context(), r.b.Admin, state.DefaultTenant, group, "q", to)
	r.must(err)
	return n
}

func TestR44_SeekGoesToTheEndOrToATime(t *testing.T) {
	r := newRig(t)
	r.pass(state.Hour)
	r.push("a")
	r.pass(state.Hour)
	middle := r.now
	r.push("b", "c")
	r.pass(state.Hour)
	r.pushTo("q", "p2", "d")
	r.popAs("g", 1).ack("a=completed")
	for _, flushed := range []bool{false, true} {
		if flushed {
			r.flushed()
		}
		for _, c := range []struct {
			to   admin.SeekTarget
			want queend.Offset
		}{
			{admin.SeekTarget{ToEnd: true}, 2},
			{admin.SeekTarget{At: middle}, 0},
			{admin.SeekTarget{At: 0}, -1},
			{admin.SeekTarget{At: r.now + state.Hour}, 2},
		} {
			if n := r.seek("g", c.to); n != 2 {
				t.Fatalf("%+v: %d partitions", c.to, n)
			}
			if got := r.cursor("g"); got != c.want {
				t.Errorf("%+v: cursor %v, want %v", c.to, got, c.want)
			}
		}
	}
}
