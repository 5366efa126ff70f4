package report

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"queend/bench/internal/peers"
)

// Data holds the result lines that a report is generated from.
type Data struct {
	Machines []MachineLine
	Rows     []RowLine
	tables   []string // if set, the report is a summary, with the figures of only these rows
}

// detailed returns the rows whose figures and plots are shown.
func (d *Data) detailed() []RowLine {
	omitted := func(l RowLine) bool { return d.tables != nil && !slices.Contains(d.tables, l.Name) }
	return slices.DeleteFunc(slices.Clone(d.Rows), omitted)
}

// Void returns an error if a result is invalid.
func (d *Data) Void() error {
	var errs []error
	for _, row := range d.Rows {
		for _, r := range row.Results {
			if r.Void != "" {
				errs = append(errs, fmt.Errorf("row %s is void for %s: %s", row.Name, r.Entry, r.Void))
			}
		}
	}
	return errors.Join(errs...)
}

// Write writes the page and its plots into dir.
func (d *Data) Write(dir string) error {
	if err := d.plot(dir); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "report.md"), []byte(d.Markdown(".")), 0o644)
}

// plot writes the plots into dir.
func (d *Data) plot(dir string) error {
	for _, row := range d.detailed() {
		for _, pic := range d.pictures(row) {
			if err := pic.save(dir); err != nil {
				return fmt.Errorf("%s: %w", pic.file, err)
			}
		}
	}
	return nil
}

// column is one metric of a table.
type column struct {
	title, metric string
	unit          float64 // what the metric is divided by
	digits        int
}

var columns = []column{
	{"msg/s", "msg_per_s", 1, 0},
	{"push p99 ms", "push_p99_us", 1000, 2},
	{"end to end p50 ms", "e2e_p50_us", 1000, 2},
	{"end to end p99 ms", "e2e_p99_us", 1000, 2},
	{"failover s", "failover_s", 1, 2},
	{"restore s", "restore_s", 1, 1},
	{"server CPU us/msg", "server_cpu_us_per_msg", 1, 2},
	{"idle CPU % of a core", "idle_cpu_pct", 1, 3},
	{"RSS MB", "rss_mb", 1, 0},
	{"disk MB", "disk_mb", 1, 0},
	{"push p50 ms", "push_p50_us", 1000, 2},
	{"pop p50 ms", "take_p50_us", 1000, 2},
	{"pop p99 ms", "take_p99_us", 1000, 2},
	{"longest failover s", "failover_max_s", 1, 2},
	{"peak RSS of the restore MB", "restore_peak_rss_mb", 1, 0},
	{"server CPU us/msg, all rounds", "total_cpu_us_per_msg", 1, 2},
	{"loader CPU us/msg", "loader_cpu_us_per_msg", 1, 2},
	{"written B/msg", "written_bytes_per_msg", 1, 0},
	{"files", "files", 1, 0},
	{"stolen %", "stolen_pct", 1, 1},
}

// Markdown is the report as a page; plots are linked below dir, unless it is empty.
func (d *Data) Markdown(dir string) string {
	if d.tables != nil {
		return d.summary(dir)
	}
	var b strings.Builder
	for _, m := range d.Machines {
		m.markdown(&b)
	}
	d.targets(&b)
	for _, row := range d.Rows {
		d.section(&b, row, dir)
	}
	d.promises(&b)
	return b.String()
}

// markdown describes the machine and the software of a run.
func (m MachineLine) markdown(b *strings.Builder) {
	fmt.Fprintf(b, "Run of %s, `bench run %s`: %s, %d cores, %d MB, Linux %s, %s; one append of 4 KiB with fdatasync takes %.0f us (p50); load average before the run %s. ",
		m.Time, strings.Join(m.Args, " "), m.CPU, m.Cores, m.MemoryMB, m.Kernel, m.FileSys, m.SyncUS, m.Load)
	var versions []string
	for _, name := range slices.Sorted(maps.Keys(m.Versions)) {
		versions = append(versions, name+" "+strings.TrimPrefix(m.Versions[name], name+" "))
	}
	fmt.Fprintf(b, "Versions: %s.", strings.Join(versions, "; "))
	if m.Quick {
		b.WriteString(" `-quick` means small loads that show whether it works, not how fast.")
	}
	b.WriteString("\n\n")
}

// decimal formats a number without an exponent.
func decimal(x float64) string { return strconv.FormatFloat(x, 'f', -1, 64) }

// targets lists all targets.
func (d *Data) targets(b *strings.Builder) {
	b.WriteString("| Scenario | Target | Wanted | Measured | |\n| --- | --- | --- | --- | --- |\n")
	for _, row := range d.Rows {
		for _, c := range row.worstChecks() {
			got, mark := c.verdict()
			fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", row.Name, c.Claim, c.Want, got, mark)
		}
	}
	b.WriteString("\n")
}

// section writes a row with its metrics.
func (d *Data) section(b *strings.Builder, l RowLine, dir string) {
	rounds := "one round"
	if l.Rounds != 1 {
		rounds = fmt.Sprintf("medians of %d rounds", l.Rounds)
	}
	if slices.ContainsFunc(l.Results, func(r Result) bool { return r.Series["minutes"] != nil }) {
		rounds = "medians of the intervals with full windows, in " + rounds
	}
	fmt.Fprintf(b, "### %s\n\nLoad: %s; %s", l.Name, l.Title, rounds)
	if l.Seconds > 0 {
		fmt.Fprintf(b, " of %g s", l.Seconds)
	}
	b.WriteString(".\n\n")
	switch {
	case l.hasRequests():
		l.requestTable(b)
	case l.hasCalls():
		l.callTable(b)
	default:
		l.table(b)
		l.others(b)
	}
	d.linkPictures(b, l, dir)
}

// linkPictures shows the plots of a row, which are below dir, unless that is empty.
func (d *Data) linkPictures(b *strings.Builder, l RowLine, dir string) {
	if dir != "" {
		for _, pic := range d.pictures(l) {
			fmt.Fprintf(b, "![%s](%s)\n\n", pic.file, filepath.ToSlash(filepath.Join(dir, pic.file)))
		}
	}
}

// table writes one line per entry, with the columns for which any entry has a value.
func (l *RowLine) table(b *strings.Builder) {
	var shown []column
	for _, c := range columns {
		if slices.ContainsFunc(l.Results, func(r Result) bool { _, ok := r.Median[c.metric]; return ok }) {
			shown = append(shown, c)
		}
	}
	b.WriteString("| |")
	for _, c := range shown {
		b.WriteString(" " + c.title + " |")
	}
	b.WriteString(" checked |\n| --- |" + strings.Repeat(" ---: |", len(shown)+1) + "\n")
	for _, r := range l.Results {
		fmt.Fprintf(b, "| %s |", r.Entry)
		switch {
		case r.Missing != "":
			fmt.Fprintf(b, " missing: %s |%s\n", r.Missing, strings.Repeat(" |", len(shown)))
			continue
		case r.Void != "":
			fmt.Fprintf(b, " void: %s |%s\n", r.voidSummary(), strings.Repeat(" |", len(shown)))
			continue
		}
		for _, c := range shown {
			if v, ok := r.Median[c.metric]; ok {
				fmt.Fprintf(b, " %.*f |", c.digits, v/c.unit)
			} else {
				b.WriteString(" |")
			}
		}
		fmt.Fprintf(b, " %d |\n", r.Checked)
	}
	b.WriteString("\n")
}

// others lists the metrics that have no column.
func (l *RowLine) others(b *strings.Builder) {
	for _, r := range l.Results {
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(r.Median)) {
			known := slices.ContainsFunc(columns, func(c column) bool { return c.metric == name })
			if !known && !slices.ContainsFunc(jsonOnlySuffixes, func(s string) bool { return strings.HasSuffix(name, s) }) {
				parts = append(parts, name+" "+decimal(r.Median[name]))
			}
		}
		if len(parts) > 0 && r.valid() {
			fmt.Fprintf(b, "%s: %s.\n\n", r.Entry, strings.Join(parts, ", "))
		}
	}
}

// jsonOnlySuffixes select the metrics that appear only in results.jsonl.
var jsonOnlySuffixes = []string{"_p90_us", "_p999_us", "_max_us", "_cpu_s", "seconds", "messages", "page_faults_per_s"}

// promises describes what each system's acknowledgement guarantees.
func (d *Data) promises(b *strings.Builder) {
	said := map[string]bool{}
	b.WriteString("### What each system acknowledges, and how it was set up\n\n")
	for _, row := range d.Rows {
		for _, r := range row.Results {
			if r.Promise != "" && !said[r.System] {
				said[r.System] = true
				name := r.System
				if r.Entry == peers.ValkeyName {
					name = r.Entry
				}
				fmt.Fprintf(b, "- **%s**: %s.\n", name, r.Promise)
			}
		}
	}
	b.WriteString("\n")
}
