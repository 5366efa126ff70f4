package cli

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
		if rows = append(rows, more...); after == "" {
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
