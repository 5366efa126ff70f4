package transfer

import (
	"fmt"

	"queend"
	"queend/internal/backup/restore"
	"queend/internal/cli/command"
)

// listedTimeline is a line of restore -list -json.
type listedTimeline struct {
	Timeline string         `json:"timeline"`
	Owner    listedOwner    `json:"owner,omitzero"`
	Parent   listedParent   `json:"parent,omitzero"`
	Periods  []listedPeriod `json:"periods"`
	Damaged  []string       `json:"damaged,omitempty"`
	Unused   bool           `json:"unused,omitempty"`
	Adopted  bool           `json:"adopted,omitempty"`
}

type listedOwner struct {
	ID        string `json:"id"`
	Cluster   bool   `json:"cluster"`
	Directory string `json:"directory,omitempty"`
	Began     string `json:"began"`
}

type listedParent struct {
	Timeline string     `json:"timeline"`
	LSN      queend.LSN `json:"lsn,omitempty"`
}

type listedPeriod struct {
	From string `json:"from"`
	To   string `json:"to"`
	Gap  bool   `json:"gapAfter"`
}

func (b *bucketRestore) printTimelines(all []restore.History) {
	for _, h := range all {
		t := listedTimeline{Timeline: h.Timeline.String(), Periods: []listedPeriod{}}
		t.Unused, t.Adopted = h.Unused && !h.Marked, h.Adopted
		if o := h.Owner; !o.ID.IsZero() {
			t.Owner = listedOwner{o.ID.String(), o.Cluster, o.Directory, restore.Format(o.Began)}
		}
		if o := h.Owner.Origin; !o.Parent.IsZero() {
			t.Parent = listedParent{o.Parent.String(), o.LSN}
		}
		for _, p := range h.Periods {
			t.Periods = append(t.Periods, listedPeriod{restore.Format(p.From), restore.Format(p.To), p.Gap})
		}
		for _, err := range h.Damage {
			t.Damaged = append(t.Damaged, err.Error())
		}
		if b.asJSON {
			command.PrintJSON(b.Stdout, t)
		} else {
			b.printTimeline(&t)
		}
	}
	if !b.asJSON {
		b.Printf("not read: the files of the bases and most of the log; only a restore shows that a period is whole\n")
	}
}

// printTimeline uses no table, which would cut off the ids and times that the user must copy.
func (b *bucketRestore) printTimeline(t *listedTimeline) {
	row := func(name, text string) { b.Printf("  %-8s %s\n", name, command.Escape(text)) }
	b.Printf("timeline %s\n", t.Timeline)
	row("owner", ownerText(t.Owner))
	if p := t.Parent; p.LSN != 0 {
		row("parent", fmt.Sprintf("%s, left after record %d", p.Timeline, p.LSN))
	} else if p.Timeline != "" {
		row("parent", p.Timeline)
	}
	for _, p := range t.Periods {
		row("period", p.From+" to "+p.To)
		if p.Gap {
			row("gap", "the records after that are not in the bucket")
		}
	}
	if t.Unused {
		row("unused", "its broker has shipped no record yet; keep this folder while a restored directory needs its offloaded messages")
	} else if len(t.Periods) == 0 {
		row("period", "none, because no base is complete")
	}
	if t.Adopted {
		row("adopted", "another broker uses offloaded messages in this folder, so keep it unless that broker is gone")
	}
	for _, damage := range t.Damaged {
		row("damaged", damage)
	}
}

func ownerText(o listedOwner) string {
	switch {
	case o.ID == "":
		return "unknown, because its description is missing or damaged"
	case o.Cluster:
		return fmt.Sprintf("cluster %s, since %s", o.ID, o.Began)
	}
	return fmt.Sprintf("single node in %s, since %s", o.Directory, o.Began)
}
