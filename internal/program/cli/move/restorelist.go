package move

import (
	"fmt"

	"queend/internal/base/timeline"
	"queend/internal/program/cli/console"
	"queend/internal/service/restore"
)

// listedTimeline is a line of restore -list -json.
type listedTimeline struct {
	Timeline string         `json:"timeline"`
	Owner    timeline.Owner `json:"owner,omitzero"`
	Periods  []listedPeriod `json:"periods"`
	Damaged  []string       `json:"damaged,omitempty"`
}

type listedPeriod struct {
	From string `json:"from"`
	To   string `json:"to"`
	Gap  bool   `json:"gapAfter"`
}

func (b *bucketRestore) printTimelines(all []restore.History) {
	for _, h := range all {
		t := listedTimeline{Timeline: h.Timeline.String(), Owner: h.Owner, Periods: []listedPeriod{}}
		for _, p := range h.Periods {
			t.Periods = append(t.Periods, listedPeriod{restore.Format(p.From), restore.Format(p.To), p.Gap})
		}
		for _, err := range h.Damage {
			t.Damaged = append(t.Damaged, err.Error())
		}
		if b.asJSON {
			console.PrintJSON(b.Stdout, t)
		} else {
			b.printTimeline(&t)
		}
	}
}

// printTimeline uses no table, which would cut off the ids and times that the user must copy.
func (b *bucketRestore) printTimeline(t *listedTimeline) {
	row := func(name, text string) { b.Printf("  %-8s %s\n", name, console.Escape(text)) }
	b.Printf("timeline %s\n", t.Timeline)
	row("owner", ownerText(t.Owner))
	for _, p := range t.Periods {
		row("period", p.From+" to "+p.To)
		if p.Gap {
			row("gap", "the records after that are not in the bucket")
		}
	}
	if len(t.Periods) == 0 {
		row("period", "none, because no base is complete")
	}
	for _, damage := range t.Damaged {
		row("damaged", damage)
	}
}

func ownerText(o timeline.Owner) string {
	switch {
	case o.ID.IsZero():
		return "unknown, because its description is missing or damaged"
	case o.Cluster:
		return fmt.Sprintf("cluster %s, since %s", o.ID, restore.Format(o.Began))
	}
	return fmt.Sprintf("single node in %s, since %s", o.Directory, restore.Format(o.Began))
}
