package remote

import (
	"math"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// PageSize is the largest number of rows in one request of a listing.
const PageSize = 1000

// collect reads up to most rows of a listing. page returns the rows after a cursor and the
// next cursor, which is "" at the end. A page may be short or empty before that, because the
// broker bounds the work of each request.
func collect[T any](r *Remote, most int, page func(after string, limit int) ([]T, string, error)) (rows []T, err error) {
	p := r.Progress()
	defer p.End()
	for after, pages := "", 1; ; pages++ {
		var more []T
		if more, after, err = page(after, min(most-len(rows), PageSize)); err != nil {
			return nil, err
		}
		rows = append(rows, more...)
		if after == "" {
			return rows, nil
		}
		if len(rows) >= most {
			p.End()
			r.Note("stopped after %s; there may be more, which a larger -n shows", command.Count(len(rows), "row"))
			return rows, nil
		}
		p.Update("%d found in %s", len(rows), command.Count(pages, "request"))
	}
}

// EachPage reads a whole listing, with the page function of collect.
func EachPage[T any](page func(after string, limit int) ([]T, string, error), take func(*T) error) error {
	for after := ""; ; {
		rows, next, err := page(after, PageSize)
		for i := 0; i < len(rows) && err == nil; i++ {
			err = take(&rows[i])
		}
		if after = next; err != nil || after == "" {
			return err
		}
	}
}

// firstRows applies the limit of collect to a listing that the broker sends whole.
func firstRows[T any](r *Remote, rows []T, most int) []T {
	if len(rows) > most {
		r.Note("stopped after %s of %d; a larger -n shows more", command.Count(most, "row"), len(rows))
	}
	return rows[:min(len(rows), most)]
}

// listAction is Action for a listing with up to most arguments. It adds -n and passes its value.
func (r *Remote) listAction(most int, run func(n int) int) *cli.Command {
	n := 100
	r.IntFlag(&n, "n", "maximum number of lines")
	return r.Action(0, most, func() int {
		if err := command.InRange("n", n, 1, math.MaxInt32); err != nil {
			return r.UsageError(err)
		}
		return run(n)
	})
}

// printList prints the outcome of a listing of things, and returns the exit code.
func printList[T any](r *Remote, things string, cols command.Columns, rows []T, err error, cells func(*T) []any) int {
	if err != nil {
		return r.Failed(err)
	}
	if len(rows) == 0 {
		r.Note("no %s", things)
		return exit.Empty
	}
	printRows(r, cols, rows, cells)
	return exit.OK
}

// printRows prints items as a table, or with -json as one object on each line.
func printRows[T any](r *Remote, cols command.Columns, items []T, cells func(*T) []any) {
	t := r.NewTable(cols)
	for i := range items {
		if r.JSON {
			r.PrintJSON(&items[i])
		} else {
			t.Row(cells(&items[i])...)
		}
	}
	if !r.JSON && len(items) > 0 {
		t.Flush()
	}
}
