package load

import (
	"encoding/json"
	"fmt"
)

// Worker is a System whose messages are consumed by another process, with a library for workers.
type Worker interface {
	// Drain runs that worker until it has completed a number of jobs.
	Drain(jobs int64, concurrency int) (Drained, error)
}

// Drained is what a worker reports about one run.
type Drained struct {
	Seconds   float64 // from the first job to the last
	CPUMicros float64 // of the worker in that time
	Payloads  []json.RawMessage
}

// measureWorker is MeasureDrain for a Worker. It first waits for the background work that the
// pushes have caused.
func (b *Fixture) measureWorker(w Worker) (Metrics, error) {
	if _, err := b.Server().WaitIdle(); err != nil {
		return nil, err
	}
	m, err := b.Meter()
	if err != nil {
		return nil, err
	}
	jobs := b.Total - b.Checker.Total.Load()
	if jobs < 2 { // the worker would wait for ever, or have no interval to measure
		return nil, fmt.Errorf("%d jobs are too few for a worker; the backlog must hold at least one batch", jobs)
	}
	drained, err := w.Drain(jobs, b.Shape.Consumers)
	if err != nil {
		return nil, err
	}
	f, err := m.Stop(jobs, m.began+int64(drained.Seconds*1e9))
	if err != nil {
		return nil, err
	}
	f["worker_cpu_us_per_msg"] = drained.CPUMicros / float64(jobs)
	delete(f, "loader_cpu_us_per_msg") // it has only read the report
	in := &Intake{checker: b.Checker, reader: NewPayloadReader(b.Shape)}
	for _, payload := range drained.Payloads {
		if err := in.Message(payload); err != nil {
			return nil, err
		}
	}
	return f, nil
}
