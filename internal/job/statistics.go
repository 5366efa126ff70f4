package job

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"queend/internal/job/outcome"
	"queend/internal/state"
)

// Statistics sum up the newest ends of the jobs of a group, and of their attempts (J14).
type Statistics struct {
	From, To int64 // wall times
	Steps    int   // into how many equal parts that period is divided
	Partial  bool  // older ends are recorded too

	All    Series
	Names  []Series // the most frequent first
	Others Series   // of further names, and of jobs whose name is not known
}

// Series has the figures of the jobs with one name.
type Series struct {
	Name string // "" for those without one
	Figures
	Points []Point // in order, without the steps in which nothing has ended
}

// Point has the figures of one step.
type Point struct {
	Step int
	Figures
}

// Figures describe some ends.
type Figures struct {
	Completed, Failed, Expired, Cancelled int64
	FailedAttempts                        int64
	Wait, Run                             *Spread // nil if no attempt has that time
}

// Spread describes durations, in microseconds.
type Spread struct{ Median, P95 int64 }

// The bounds of a response.
const (
	maxNames    = 50
	maxPoints   = 60
	leastPeriod = state.Minute // unless it is partial
)

// Statistics returns those of a job queue, and nil for any other, whose ends have no times.
func (svc *Service) Statistics(ctx context.Context, scope Scope) (*Statistics, error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	var feeds []*feed
	isJobQueue := false
	err := r.plan(func() error {
		g, err := r.groupOfQueue()
		isJobQueue = r.queue != nil && r.queue.Options.Parallel
		if err == nil && isJobQueue {
			feeds = r.feedsOf(g)
		}
		return err
	})
	if err != nil || !isJobQueue {
		return nil, cmp.Or(err, svc.confirm(ctx))
	}
	found, err := r.newestEnds(feeds)
	if err == nil {
		err = r.addNames(found)
	}
	if err != nil {
		return nil, err
	}
	s := found.summary(r.Now)
	s.From, s.To = r.State.Clock.Wall(s.From), r.State.Clock.Wall(s.To)
	return s, svc.confirm(ctx)
}

// summary returns the statistics with steady times. It reorders the ends.
func (found *ends) summary(now int64) *Statistics {
	s, all := &Statistics{From: now - leastPeriod, To: now, Partial: found.since != 0}, found.all
	slices.SortFunc(all, func(a, b end) int { return cmp.Compare(a.time, b.time) })
	all = slices.DeleteFunc(all, func(x end) bool { return x.time < found.since }) // it was recorded late
	if s.Partial {
		s.From = min(found.since, now-1)
	} else if len(all) > 0 {
		s.From = min(s.From, all[0].time)
	}
	s.Steps = int(min(max((s.To-s.From)/state.Second, 2), maxPoints))

	byName := map[string][]*end{}
	var every, others []*end
	for i := range all {
		every = append(every, &all[i])
		if all[i].isRead {
			byName[all[i].name] = append(byName[all[i].name], &all[i])
		} else {
			others = append(others, &all[i])
		}
	}
	byFrequency := func(a, b string) int {
		return cmp.Or(cmp.Compare(len(byName[b]), len(byName[a])), cmp.Compare(a, b))
	}
	for i, name := range slices.SortedFunc(maps.Keys(byName), byFrequency) {
		if i < maxNames {
			s.Names = append(s.Names, s.seriesOf(name, byName[name]))
		} else {
			others = append(others, byName[name]...)
		}
	}
	s.All, s.Others = s.seriesOf("", every), s.seriesOf("", others)
	return s
}

func (s *Statistics) seriesOf(name string, some []*end) Series {
	bySteps := make([][]*end, s.Steps)
	for _, x := range some {
		step := min(int((x.time-s.From)*int64(s.Steps)/(s.To-s.From)), s.Steps-1)
		bySteps[step] = append(bySteps[step], x)
	}
	series := Series{Name: name, Figures: figuresOf(some)}
	for step, ofStep := range bySteps {
		if len(ofStep) > 0 {
			series.Points = append(series.Points, Point{step, figuresOf(ofStep)})
		}
	}
	return series
}

func figuresOf(some []*end) (f Figures) {
	var waits, runs []int64
	for _, x := range some {
		switch x.kind {
		case outcome.Completed:
			f.Completed++
		case outcome.Filed, outcome.Dropped:
			f.Failed++
		case outcome.Expired:
			f.Expired++
		case outcome.Cancelled:
			f.Cancelled++
		case outcome.Failed, outcome.Lost:
			f.FailedAttempts++
		}
		if wait, known := x.wait(); known {
			waits = append(waits, wait)
		}
		if run, known := x.run(); known {
			runs = append(runs, run)
		}
	}
	f.Wait, f.Run = spreadOf(waits), spreadOf(runs)
	return f
}

// spreadOf takes the nearest ranks, so that each figure is a duration that has occurred.
func spreadOf(durations []int64) *Spread {
	if len(durations) == 0 {
		return nil
	}
	slices.Sort(durations)
	percentile := func(p int) int64 { return durations[(len(durations)*p+99)/100-1] }
	return &Spread{percentile(50), percentile(95)}
}
