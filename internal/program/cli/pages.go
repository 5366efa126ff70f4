package cli

import (
	"math"

	"github.com/urfave/cli/v3"

	"queend/internal/program/exit"
)

// pageSize is the largest number of rows in one request of a listing.
const pageSize = 1000

// collect reads up to most rows of a listing. page returns the rows after a cursor and the
// next cursor, which is "" at the end. A page may be short or empty before that, because the
// broker bounds the work of each request.
func collect[T any](r *remote, most int, page func(after string, limit int) ([]T, string, error)) (rows []T, err error) {
	p := r.c.progress()
	defer p.end()
	for after, pages := "", 1; ; pages++ {
		var more []T
		if more, after, err = page(after, min(most-len(rows), pageSize)); err != nil {
			return nil, err
		}
		rows = append(rows, more...)
		if after == "" {
			return rows, nil
		}
		if len(rows) >= most {
			p.end()
			r.note("stopped after %s; there may be more, which a larger -n shows", count(len(rows), "row"))
			return rows, nil
		}
		p.update("%d found in %s", len(rows), count(pages, "request"))
	}
}

// eachPage reads a whole listing, with the page function of collect.
func eachPage[T any](page func(after string, limit int) ([]T, string, error), take func(*T) error) error {
	for after := ""; ; {
		rows, next, err := page(after, pageSize)
		for i := 0; i < len(rows) && err == nil; i++ {
			err = take(&rows[i])
		}
		if after = next; err != nil || after == "" {
			return err
		}
	}
}

// firstRows applies the limit of collect to a listing that the broker sends whole.
func firstRows[T any](r *remote, rows []T, most int) []T {
	if len(rows) > most {
		r.note("stopped after %s of %d; a larger -n shows more", count(most, "row"), len(rows))
	}
	return rows[:min(len(rows), most)]
}

// listAction is action for a listing with up to most arguments. It adds -n and passes its value.
func (r *remote) listAction(most int, run func(n int) int) *cli.Command {
	n := 100
	r.intFlag(&n, "n", "maximum number of lines")
	return r.action(0, most, func() int {
		if err := inRange("n", n, 1, math.MaxInt32); err != nil {
			return r.usageError(err)
		}
		return run(n)
	})
}

// printList prints the outcome of a listing of things, and returns the exit code.
func printList[T any](r *remote, things string, cols columns, rows []T, err error, cells func(*T) []any) int {
	if err != nil {
		return r.failed(err)
	}
	if len(rows) == 0 {
		r.note("no %s", things)
		return exit.Empty
	}
	printRows(r, cols, rows, cells)
	return exit.OK
}
