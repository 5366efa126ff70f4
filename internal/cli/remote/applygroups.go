package remote

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"queend/client"
)

// The first named group of a job queue takes the place of the default group (J12). The broker decides that, and this
// file lets the plan say so, or fail, before the first change.

// groupOrder returns the groups of a queue in the order in which to create them. On a job queue the first may take
// over, so that is the first in the file that gets every job.
func groupOrder(q *plannedQueue, want *queueSetup) []string {
	names := sortedKeys(want.Groups)
	if !q.options.areForJobs() {
		return names
	}
	var whole, selective []string
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(want.Groups[a].line, want.Groups[b].line) })
	for _, name := range names {
		if want.Groups[name].Where == "" {
			whole = append(whole, name)
		} else {
			selective = append(selective, name)
		}
	}
	return append(whole, selective...)
}

func (o options) areForJobs() bool { return o["delivery"] == "parallel" }

func (s *queueSetup) createsDefaultGroup() bool {
	g := s.Groups[client.DefaultGroup]
	return g != nil && !isFalse(g.Create)
}

func (p *planner) hasGroups(queue string) bool {
	for at := range p.groups {
		if at.Queue == queue {
			return true
		}
	}
	return false
}

// groupImport returns the request that creates a group, and reports whether that takes over the default group.
func (p *planner) groupImport(q *plannedQueue, g client.ImportedGroup) (in client.Import, takesOver bool, err error) {
	// Such a file describes a queue whose default group is meant to stay beside the others.
	copiesSetup := q.listsDefault && !p.hasGroups(q.name)
	in = client.Import{Queue: q.name, Groups: []client.ImportedGroup{g}, ForWorkers: !copiesSetup}
	_, hasDefault := p.groups[client.Subscription{Queue: q.name, Group: client.DefaultGroup}]
	switch {
	case !q.exists || !q.options.areForJobs() || q.heir != "":
		return in, false, nil
	case hasDefault && !q.current.areForJobs():
		return in, false, errors.New("it would run the jobs of the default group a second time; " +
			"make the queue a job queue first, and add the group once a worker without one has run on that")
	}
	trial := in
	trial.DryRun = true
	imported, err := Request(p.Remote, p.Import, trial)
	if err != nil || !imported.TookOver {
		return in, false, err
	}
	if q.listsDefault {
		return in, false, fmt.Errorf("it takes the place of the default group, so remove %s from the file",
			client.DefaultGroup)
	}
	q.heir = g.Name
	return in, true, nil
}

// presentFlow returns the flow policy that a group has when its turn comes, or nil.
func (p *planner) presentFlow(q *plannedQueue, at client.Subscription) (*flowSetup, error) {
	if !q.exists {
		return nil, nil
	}
	have, err := p.readFlow(at)
	if err != nil || have != nil || at.Group != q.heir {
		return have, err
	}
	return p.readFlow(client.Subscription{Queue: at.Queue, Group: client.DefaultGroup})
}
