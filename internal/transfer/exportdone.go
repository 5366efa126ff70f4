package transfer

import (
	"cmp"
	"math"
	"net/http"
	"slices"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/remote"
)

// An import must know who has completed a message when it stores it, or a worker would get it again. So the line of a
// queue announces its groups, and the line of a message names those that are done with it. The lines of the groups
// come last, with their cursors, which are all that an export of Queen's server has.

// groupRange is the messages First to Last of a partition, for one group.
type groupRange struct {
	Group       string `json:"consumerGroup"`
	First, Last int64
}

// groupRanges finds the ranges that contain an offset, for rising offsets.
type groupRanges struct {
	ahead, open []groupRange
}

func newGroupRanges(all []groupRange) *groupRanges {
	slices.SortFunc(all, func(a, b groupRange) int { return cmp.Compare(a.First, b.First) })
	return &groupRanges{ahead: all}
}

// at returns the groups of those ranges, sorted.
func (r *groupRanges) at(offset int64) (groups []string) {
	for len(r.ahead) > 0 && r.ahead[0].First <= offset {
		r.open, r.ahead = append(r.open, r.ahead[0]), r.ahead[1:]
	}
	r.open = slices.DeleteFunc(r.open, func(x groupRange) bool { return x.Last < offset })
	for _, x := range r.open {
		groups = append(groups, x.Group)
	}
	slices.Sort(groups)
	return groups
}

// completions is what the groups will not get of a partition.
type completions struct {
	Done, Reserved, Missed, Cancelled []groupRange
	Journals                          []int64
	Pauses                            map[string]int64
	More                              int64 // unless it is 0, Done is complete only before this offset
}

func readCompletions(r *remote.Remote, queue, partition string, from int64) (found completions, err error) {
	ctx, cancel := r.Context(0)
	defer cancel()
	body := map[string]any{"queue": queue, "partition": partition, "from": from}
	err = r.Post(ctx, "/internal/export/done", body, &found)
	return found, err
}

// completions is readCompletions, with an empty result for a server that cannot tell.
func (e *exporter) completions(queue, partition string, from int64) (found completions, err error) {
	if !e.lacksCompletions {
		found, err = readCompletions(e.Remote, queue, partition, from)
	}
	if lacksRoute(err) {
		e.lacksCompletions, err = true, nil
	}
	return found, err
}

// completionPage is the part of a partition's completions that the export has reached. The zero value has none.
type completionPage struct {
	done, reserved, cancelled, missed *groupRanges
	journals                          []int64
	end                               int64
}

// addGroups says in the line of a message which groups will not get it, and adds its journal. It replaces the page when
// that has ended.
func (e *exporter) addGroups(v *exportLine, page *completionPage) error {
	err := e.addFromPage(v, page)
	if err == nil && v.Run == nil && page.hasJournal(*v.Offset) { // the message has ended since the page was read
		*page = completionPage{}
		err = e.addFromPage(v, page)
	}
	return err
}

func (page *completionPage) hasJournal(offset int64) bool {
	_, has := slices.BinarySearch(page.journals, offset)
	return has
}

func (e *exporter) addFromPage(v *exportLine, page *completionPage) error {
	if *v.Offset >= page.end {
		found, err := e.completions(v.Queue, v.Partition, *v.Offset)
		if err != nil {
			return err
		}
		page.done, page.reserved = newGroupRanges(found.Done), newGroupRanges(found.Reserved)
		page.cancelled, page.missed = newGroupRanges(found.Cancelled), newGroupRanges(found.Missed)
		page.journals, page.end = found.Journals, cmp.Or(found.More, math.MaxInt64)
	}
	v.Done, v.OnlyGroup = page.done.at(*v.Offset), cmp.Or(page.reserved.at(*v.Offset)...)
	v.Cancelled, v.MissedBy = page.cancelled.at(*v.Offset), page.missed.at(*v.Offset)
	if page.hasJournal(*v.Offset) {
		return e.addRun(v)
	}
	return nil
}

// lacksRoute reports whether an error means that the server has no such route, or none for this token.
func lacksRoute(err error) bool {
	return slices.ContainsFunc([]int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusForbidden},
		func(status int) bool { return remote.HasStatus(err, status) })
}

// announce adds the groups to the line of a queue. They stay nil only if the messages will not name them.
func (e *exporter) announce(queue *exportLine) error {
	found, err := e.completions(queue.Queue, "", 0)
	if err != nil || e.lacksCompletions {
		return err
	}
	if e.announced == nil {
		groups, err := remote.Read(e.Remote, e.Groups)
		if err != nil {
			return err
		}
		e.announced = map[string][]client.ImportedGroup{}
		for i := range groups {
			v := groupLine(&groups[i])
			e.announced[v.Queue] = append(e.announced[v.Queue], v.importedGroup())
		}
	}
	queue.Groups = append([]client.ImportedGroup{}, e.announced[queue.Queue]...)
	queue.Pauses = found.Pauses
	return nil
}

// groupLine returns the line of a group, without its cursors.
func groupLine(g *client.Group) exportLine {
	kind := "group"
	if g.Where != "" {
		kind = "filteredGroup"
	}
	return exportLine{
		Kind: kind, Queue: g.QueueName, Group: g.Name, Mode: g.SubscriptionMode, Conflation: g.Conflation,
		Start: wire.OrZero(g.SubscriptionTimestamp), Where: cmp.Or(string(g.WhereConditions), g.Where),
	}
}

func (v *exportLine) importedGroup() client.ImportedGroup {
	return client.ImportedGroup{Name: v.Group, Mode: v.Mode, Start: v.Start, Conflation: v.Conflation, Where: v.Where}
}
