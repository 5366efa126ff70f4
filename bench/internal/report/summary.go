package report

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// summary is the short form of the report: the builds, the main figures of the chosen rows, and every target.
func (d *Data) summary(dir string) string {
	var b strings.Builder
	b.WriteString("## Machines and builds\n\n")
	d.builds(&b)
	d.otherSoftware(&b)
	b.WriteString("## Main figures\n\n")
	d.mainFigures(&b)
	for _, row := range d.detailed() {
		d.linkPictures(&b, row, dir)
	}
	d.callRatios(&b)
	b.WriteString("## Targets\n\n")
	d.targets(&b)
	return b.String()
}

// groups collects distinct values under keys, both in the order of their arrival.
type groups[V comparable] struct {
	keys   []string
	values map[string][]V
}

func (g *groups[V]) add(key string, value V) {
	if g.values == nil {
		g.values = map[string][]V{}
	}
	if g.values[key] == nil {
		g.keys = append(g.keys, key)
	}
	if !slices.Contains(g.values[key], value) {
		g.values[key] = append(g.values[key], value)
	}
}

// rowsOf returns the names of the rows that have a result from a run.
func (d *Data) rowsOf(run int) (names []string) {
	for _, row := range d.Rows {
		if slices.ContainsFunc(row.Results, func(r Result) bool { return r.run == run }) {
			names = append(names, row.Name)
		}
	}
	return names
}

// builds describes each machine once, with the builds of queend that it has measured.
func (d *Data) builds(b *strings.Builder) {
	var machines groups[int]
	for run, m := range d.Machines {
		if len(d.rowsOf(run)) > 0 {
			const format = "%s, %d cores, %.0f GiB, Linux %s, %s"
			machines.add(fmt.Sprintf(format, m.CPU, m.Cores, float64(m.MemoryMB)/1024, m.Kernel, m.FileSys), run)
		}
	}
	for _, machine := range machines.keys {
		var builds groups[string]
		var syncs []float64
		for _, run := range machines.values[machine] {
			m := d.Machines[run]
			syncs = append(syncs, m.SyncUS)
			build := m.Versions["queend"]
			if m.Quick {
				build += " with `-quick`, which does not show its speed"
			}
			for _, name := range d.rowsOf(run) {
				builds.add(build, name)
			}
		}
		fmt.Fprintf(b, "%s. An append of 4 KiB with fdatasync takes %s us (p50).\n\n", machine, span(syncs))
		for _, build := range builds.keys {
			rows := strings.Join(builds.values[build], ", ")
			if len(builds.values[build]) == len(d.Rows) {
				rows = "all scenarios"
			}
			fmt.Fprintf(b, "- %s: %s\n", build, rows)
		}
		b.WriteString("\n")
	}
}

// span gives the least and the greatest of some values, as whole numbers.
func span(values []float64) string {
	ends := []string{fmt.Sprintf("%.0f", slices.Min(values)), fmt.Sprintf("%.0f", slices.Max(values))}
	return strings.Join(slices.Compact(ends), " to ")
}

var (
	// serverNames are the servers among the versions of a run.
	serverNames = map[string]string{
		"github.com/nats-io/nats-server/v2": "NATS", "postgres": "PostgreSQL", "redis": "Redis", "valkey": "Valkey",
	}
	versionNumber = regexp.MustCompile(`\d+(\.\d+)+`)

	// driverVersion finds the versions that only a driver knows, and reports with its setup.
	driverVersion = regexp.MustCompile(`(Node\.js|Python|bullmq|Celery|Restate|DBOS)[ :]v?(\d+(?:\.\d+)+)`)
)

// otherSoftware lists the versions of the other systems.
func (d *Data) otherSoftware(b *strings.Builder) {
	var versions groups[string]
	for _, row := range d.Rows {
		for _, r := range row.Results {
			for _, m := range driverVersion.FindAllStringSubmatch(r.Promise, -1) {
				versions.add(m[1], m[2])
			}
		}
	}
	for run, m := range d.Machines {
		for key, name := range serverNames {
			number := versionNumber.FindString(m.Versions[key])
			if number != "" && len(d.rowsOf(run)) > 0 {
				versions.add(name, number)
			}
		}
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(versions.values)) {
		parts = append(parts, name+" "+strings.Join(versions.values[name], " or "))
	}
	if len(parts) > 0 {
		fmt.Fprintf(b, "Other software: %s.\n\n", strings.Join(parts, ", "))
	}
}

// mainColumn is the metric by which the entries of a row are compared.
func (l *RowLine) mainColumn() column {
	wanted := []string{"failover_s", "restore_s"}
	if l.Results[0].Shape.Rate > 0 { // with a fixed rate, only the latency differs
		wanted = append(wanted, "e2e_p99_us")
	}
	for _, c := range columns {
		if slices.Contains(wanted, c.metric) && l.Results[0].Median[c.metric] > 0 {
			return c
		}
	}
	return columns[0]
}

func (l *RowLine) hasSeveralCalls() bool {
	return slices.ContainsFunc(l.Results, func(r Result) bool { return r.Call != l.Results[0].Call })
}

// mainFigures writes a line for each chosen row that is a single load.
func (d *Data) mainFigures(b *strings.Builder) {
	b.WriteString("| Scenario | Load | Figure | Results |\n| --- | --- | --- | --- |\n")
	for _, row := range d.detailed() {
		if len(row.Results) == 0 || row.hasSeveralCalls() {
			continue
		}
		c := row.mainColumn()
		var parts []string
		for _, r := range row.Results {
			switch v, measured := r.Median[c.metric]; {
			case r.Missing != "":
				parts = append(parts, r.Entry+" is missing")
			case r.Void != "":
				parts = append(parts, r.Entry+" is void")
			case measured:
				parts = append(parts, fmt.Sprintf("%s %.*f%s", r.Entry, c.digits, v/c.unit, r.rangeOfSearches()))
			}
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", row.Name, row.Title, c.title, strings.Join(parts, ", "))
	}
	b.WriteString("\n")
}

// rangeOfSearches describes the rounds of a search for the highest rate, which differ more than those of other rows.
func (r *Result) rangeOfSearches() string {
	least, searched := r.Median["least_msg_per_s"]
	if !searched {
		return ""
	}
	rates := span([]float64{least, r.Median["most_msg_per_s"]})
	return fmt.Sprintf(" (%s; %.1f us of CPU time each)", rates, r.Median["server_cpu_us_per_msg"])
}

// callRatios writes the range of the ratios for each chosen row that has several calls.
func (d *Data) callRatios(b *strings.Builder) {
	var lines groups[check]
	for _, row := range d.detailed() {
		for _, c := range row.Checks {
			if row.hasSeveralCalls() && c.Why == "" {
				lines.add(fmt.Sprintf("%s | %s | %d", c.Of, c.Against, c.Call.Callers), c)
			}
		}
	}
	if len(lines.keys) == 0 {
		return
	}
	b.WriteString("## Calls of the clients\n\n")
	b.WriteString("| Client | Against | Callers | Targets met | Lowest ratio | Highest ratio |\n")
	b.WriteString("| --- | --- | ---: | ---: | --- | --- |\n")
	for _, key := range lines.keys {
		checks := lines.values[key]
		slices.SortStableFunc(checks, func(x, y check) int { return cmp.Compare(x.Got, y.Got) })
		low, high := checks[0], checks[len(checks)-1]
		met := slices.DeleteFunc(slices.Clone(checks), func(c check) bool { return !c.Met })
		fmt.Fprintf(b, "| %s | %d of %d | %s (%s) | %s (%s) |\n", key, len(met), len(checks),
			decimal(twoDigits(low.Got)), low.Call.Name, decimal(twoDigits(high.Got)), high.Call.Name)
	}
	b.WriteString("\n")
}
