package fuzz

import (
	"slices"

	"queend/internal/queue/consume"
	"queend/internal/state"
)

// In some sequences only the workers of our clients read the queue. They name no group at first, and half of them
// still name none once a group has taken over, which must change no job (J12).

const heirName = "heir"

func (r *jobRun) takeOver() {
	g := r.groups[0]
	if g.name == heirName {
		return
	}
	r.log("%s takes over", heirName)
	for _, j := range slices.Concat(r.jobs, r.scheduled) {
		renameKey(j.cancels, g.name, heirName)
	}
	g.name = heirName
	r.popWith(g, consume.PopRequest{Batch: 2, LeaseSeconds: 10})
}

func renameKey(m map[string]int64, from, to string) {
	if value, found := m[from]; found {
		m[to] = value
		delete(m, from)
	}
}

// sentName returns the name of a group as a pop or an ack sends it.
func (r *jobRun) sentName(g *jobGroup) string {
	switch {
	case !r.onlyWorkers:
	case g.name == state.QueueMode, r.hasHeir && r.oneIn(2):
		return ""
	}
	return g.name
}
