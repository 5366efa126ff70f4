package report

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"queend/bench/internal/cli"
)

// These lines delimit the generated part of a page.
const (
	ResultsBegin = "<!-- results, written by bench report -->\n"
	ResultsEnd   = "<!-- end of results -->\n"
)

// Run makes tables and plots from the lines of earlier runs.
func Run(_ context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("report", flag.ContinueOnError)
	flags.SetOutput(out)
	in := flags.String("in", "bench-report/results.jsonl", "results of runs, separated by commas; of a row that is there twice the last counts")
	page := flags.String("page", "", "Markdown page to write the tables into, between its marks; printed if empty")
	plots := flags.String("plots", "", "directory for the plots, below that of the page; none if empty")
	readme := flags.String("readme", "", "Markdown page to write the table of headline figures into, between its marks")
	tables := flags.String("tables", "", "write a summary with the figures of these rows, separated by commas")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return &cli.UsageError{Err: err}
	}
	d := &Data{}
	for path := range strings.SplitSeq(*in, ",") {
		if err := d.read(path); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	for _, name := range strings.FieldsFunc(*tables, func(r rune) bool { return r == ',' }) {
		if !slices.ContainsFunc(d.Rows, func(l RowLine) bool { return l.Name == name }) {
			return &cli.UsageError{Err: fmt.Errorf("-tables: the results have no row named %q", name)}
		}
		d.tables = append(d.tables, name)
	}
	if err := d.publish(*page, *plots, out); err != nil || *readme == "" {
		return err
	}
	table, err := d.Headlines()
	if err != nil {
		return fmt.Errorf("%s is unchanged: %w", *readme, err)
	}
	return writeBetweenMarks(*readme, table)
}

// read adds the lines of a file.
func (d *Data) read(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // only read from
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var kind struct {
			Type string `json:"type"`
		}
		if err := json.Unmarshal(lines.Bytes(), &kind); err != nil {
			return err
		}
		switch kind.Type {
		case "machine":
			var m MachineLine
			if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
				return err
			}
			d.Machines = append(d.Machines, m)
		case "row":
			var row RowLine
			if err := json.Unmarshal(lines.Bytes(), &row); err != nil {
				return err
			}
			row.run = max(len(d.Machines)-1, 0)
			for i := range row.Results {
				row.Results[i].run = row.run
			}
			d.put(row)
		default:
			return fmt.Errorf("a line of type %q", kind.Type)
		}
	}
	return lines.Err()
}

// put adds a row, replacing an earlier result of the same row, or in a row of calls those of the same calls.
func (d *Data) put(row RowLine) {
	if i := slices.IndexFunc(d.Rows, func(r RowLine) bool { return r.Name == row.Name }); i >= 0 {
		d.Rows[i] = d.Rows[i].renewedBy(row)
		return
	}
	d.Rows = append(d.Rows, row)
}

// publish writes the tables to page, or to out if page is empty, and the plots to the directory
// plots.
func (d *Data) publish(page, plots string, out io.Writer) error {
	if plots != "" {
		if err := os.MkdirAll(plots, 0o755); err != nil {
			return err
		}
		if err := d.plot(plots); err != nil {
			return err
		}
	}
	if page == "" {
		_, err := io.WriteString(out, d.Markdown(""))
		return err
	}
	link := ""
	if plots != "" {
		var err error
		if link, err = filepath.Rel(filepath.Dir(page), plots); err != nil {
			return err
		}
	}
	return writeBetweenMarks(page, d.Markdown(link))
}

// writeBetweenMarks replaces the generated part of a page.
func writeBetweenMarks(page, generated string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	before, rest, ok := strings.Cut(string(text), ResultsBegin)
	_, after, ok2 := strings.Cut(rest, ResultsEnd)
	if !ok || !ok2 {
		return fmt.Errorf("%s has no place for results", page)
	}
	return os.WriteFile(page, []byte(before+ResultsBegin+generated+ResultsEnd+after), 0o644)
}
