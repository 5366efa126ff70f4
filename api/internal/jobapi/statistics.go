package jobapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/job"
	"queend/internal/state"
)

// jobStatistics follow rule J14.
type jobStatistics struct {
	From    string `json:"from" schema:"time"`
	To      string `json:"to" schema:"time"`
	Steps   int    `json:"steps"`
	Partial bool   `json:"partial"`

	All    jobSeries   `json:"all"`
	Names  []jobSeries `json:"names"`
	Others jobSeries   `json:"others"`
}

type jobSeries struct {
	Name string `json:"name,omitempty"`
	jobFigures
	Points []jobPoint `json:"points"`
}

type jobPoint struct {
	Step int `json:"step"`
	jobFigures
}

type jobFigures struct {
	Completed      int64 `json:"completed"`
	Failed         int64 `json:"failed"`
	Expired        int64 `json:"expired"`
	Cancelled      int64 `json:"cancelled"`
	FailedAttempts int64 `json:"failedAttempts"`

	WaitSeconds *jobSpread `json:"waitSeconds,omitempty"`
	RunSeconds  *jobSpread `json:"runSeconds,omitempty"`
}

type jobSpread struct {
	Median float64 `json:"median"`
	P95    float64 `json:"p95"`
}

func (p *jobPage) addStatistics(ctx context.Context, r *httpx.Request, scope job.Scope) error {
	s, err := r.Broker.Jobs.Statistics(ctx, scope)
	if err != nil || s == nil {
		return err
	}
	p.Statistics = &jobStatistics{
		From: wire.Instant(s.From).String(), To: wire.Instant(s.To).String(), Steps: s.Steps, Partial: s.Partial,
		All: seriesOf(&s.All), Names: make([]jobSeries, len(s.Names)), Others: seriesOf(&s.Others),
	}
	for i := range s.Names {
		p.Statistics.Names[i] = seriesOf(&s.Names[i])
	}
	return nil
}

func seriesOf(s *job.Series) jobSeries {
	out := jobSeries{s.Name, figuresOf(&s.Figures), make([]jobPoint, len(s.Points))}
	for i := range s.Points {
		out.Points[i] = jobPoint{s.Points[i].Step, figuresOf(&s.Points[i].Figures)}
	}
	return out
}

func figuresOf(f *job.Figures) jobFigures {
	return jobFigures{
		Completed: f.Completed, Failed: f.Failed, Expired: f.Expired, Cancelled: f.Cancelled,
		FailedAttempts: f.FailedAttempts, WaitSeconds: spreadOf(f.Wait), RunSeconds: spreadOf(f.Run),
	}
}

func spreadOf(s *job.Spread) *jobSpread {
	if s == nil {
		return nil
	}
	const second = float64(state.Second)
	return &jobSpread{float64(s.Median) / second, float64(s.P95) / second}
}
