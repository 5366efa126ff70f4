package log

import (
	"errors"
	"fmt"

	"queend"
)

// Report is the result of Scan.
type Report struct {
	First, Last queend.LSN // range of the log; First is Last+1 if it is empty
	Records     int64
	Clean       bool       // the log was closed cleanly
	Proven      queend.LSN // the highest LSN proven durable
	Damages     []*Damage  // damage that makes Open fail, in log order
	Tail        []*Damage  // the torn tail that Open would cut off
}

// Scan verifies the log in dir without changing it. It passes each group to visit in order,
// including those after damage, and stops if visit returns an error. Like Open, it skips
// superseded records.
//
// A missing directory is an empty log. If the log is in use, its newest group may look torn.
func Scan(dir string, visit func(Group) error) (Report, error) {
	return ScanProven(dir, 0, visit)
}

// ScanProven is Scan for a caller that knows the log was durable through proven. Records missing
// up to that LSN are damage, not a torn tail.
func ScanProven(dir string, proven queend.LSN, visit func(Group) error) (Report, error) {
	var r Report
	c, err := readChain(dir)
	if err != nil {
		return r, fmt.Errorf("log: scan %s: %w", dir, err)
	}
	r.Clean = c.clean
	proven = max(proven, c.mark)
	for _, g := range c.gens {
		proven = max(proven, g.durable)
	}
	next, err := c.follow(func(g Group) error {
		r.Records += int64(g.Last - g.First + 1)
		proven = max(proven, g.Durable)
		return visit(g)
	}, func(i int, w *walker, d *Damage) error {
		return r.judge(d, w, proven, i < len(c.gens)-1)
	})
	if err != nil && err != errTail {
		return r, fmt.Errorf("log: scan %s: %w", dir, err)
	}
	r.end(c, next, proven, dir)
	return r, nil
}

// judge classifies invalid bytes as damage or as a torn tail (see boot). A torn tail ends the
// scan.
func (r *Report) judge(d *Damage, w *walker, proven queend.LSN, certain bool) error {
	certain = certain || d.certain || w.expect == 0 || proven >= w.expect
	if !certain {
		place := *w
		later, err := place.durableLater()
		if err != nil {
			return err
		}
		certain = later >= w.expect
	}
	if !certain {
		r.Tail = append(r.Tail, d)
		return errTail
	}
	r.Damages = append(r.Damages, d)
	return nil
}

// end sets the report's LSN range and checks that the log reaches proven.
func (r *Report) end(c *chain, next, proven queend.LSN, dir string) {
	for _, g := range c.hollow {
		d := newWalker(g).damage("%v", g.bad)
		r.Tail = append(r.Tail, d)
	}
	if len(c.gens) == 0 {
		next = 1
	} else {
		r.First = c.gens[0].first
	}
	r.Last = max(next, 1) - 1
	r.First = max(r.First, 1)
	r.Proven = proven
	if r.Last < proven {
		r.Damages = append(r.Damages, &Damage{File: dir, Reason: fmt.Sprintf("log ends with LSN %d, but %d was durable", r.Last, proven)})
	}
}

// Err is nil for a log without damage, and wraps ErrDamaged otherwise.
func (r Report) Err() error {
	var errs []error
	for _, d := range r.Damages {
		errs = append(errs, d)
	}
	return errors.Join(errs...)
}
