package fuzz

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend"
	"queend/api"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/job"
	"queend/internal/transfer"
)

// This file is J2 for an import: the jobs of a sequence must read the same in a broker that has only their export.

// runCommand runs a command of the binary against the broker, and returns its standard output.
func (h *harness) runCommand(define func(*command.Console) *cli.Command, stdin string) (string, error) {
	server, err := api.New(api.Config{Now: h.wall.Load})
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server.Attach(h.b)
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	var stdout, stderr bytes.Buffer
	c := &command.Console{
		Environ: []string{"QUEEND_URL=http://" + listener.Addr().String()},
		Stdin:   strings.NewReader(stdin), Stdout: &stdout, Stderr: &stderr,
	}
	cmd := define(c)
	err = cmd.Run(h.ctx, []string{cmd.Name})
	if c.Code != exit.OK {
		err = fmt.Errorf("%s exits with %d: %s", cmd.Name, c.Code, &stderr)
	}
	return stdout.String(), errors.Join(err, server.Shutdown(context.Background()), <-ended)
}

// export imports the queue into a fresh broker and compares that. The sequence goes on with its own broker.
func (r *jobRun) export() {
	r.log("export")
	r.hangUp()
	lines, err := r.h.runCommand(transfer.ExportCommand, "")
	r.must(err)
	r.must(restartOp{}.run(r.h)) // a broker whose server has stopped lets no pop wait
	r.must(with(setup{settings: r.h.settings, Seed: r.h.Seed + 1}, func(target *harness) error {
		target.ctx = r.h.ctx
		target.advance(r.now - startTime + millisecond)
		_, err := target.runCommand(transfer.ImportCommand, lines)
		for _, g := range r.groups {
			if err == nil {
				err = errors.Join(r.verifyCopies(target, g), r.verifyCopiedCounts(target, g))
			}
		}
		if err != nil {
			return fmt.Errorf("after an import: %w\n%s", err, lines)
		}
		return nil
	}))
}

// verifyCopies compares each job of a group with its original, and that with the model.
func (r *jobRun) verifyCopies(target *harness, g *jobGroup) error {
	for _, n := range r.names() {
		original, t := r.follow(g, &modelJob{pool: n.part, id: n.id})
		if r.mayChangeInImport(&original, t) || r.mayExpire(g, n) {
			continue
		}
		copies, err := target.lookUp(scopeOf(jobQueue, g.name), n.ref())
		if err != nil {
			return err
		}
		if got, want := portable(&copies[0]), portable(&original); got != want {
			return fmt.Errorf("J2: %v for %s is\n%s, want\n%s\n%+v\n%+v", n, g.name, got, want, copies[0], original)
		}
	}
	return nil
}

// mayChangeInImport reports whether the manual leaves open what becomes of a job.
func (r *jobRun) mayChangeInImport(original *job.Job, t *task) bool {
	isEnding := original.State == running && t != nil && t.cancelledAt() != 0
	isOwedNamesake := func(other *task) bool { return other != t && other.name() == t.root().name() && r.owed(other) }
	switch {
	case original.State == unknown:
		return true
	case isEnding && !original.CancelRequested: // it is replaced, and an import does not move its lease
		return true
	case isEnding && r.hasSuccessor(t): // it ends, so the id passes on
		return true
	case isEnding && slices.ContainsFunc(t.group.tasks, isOwedNamesake): // or back, after a seek or for a new group
		return true
	case t == nil:
		return original.State == skipped && original.Offset == queend.NoOffset
	case t.removed:
		return !t.life.end.hasOwn || r.running(t)
	}
	return false
}

// hasSuccessor reports whether a timer has the id of a task, or another job has taken it since (J1).
func (m *jobModel) hasSuccessor(t *task) bool {
	n := t.root().name()
	wasCancelledSince := func(j *modelJob) bool { return j.cancelled.end.at >= t.pushed }
	wasPushedSince := func(j *modelJob) bool { return j != t.root() && j.tookAt() >= t.root().tookAt() }
	return len(withName(m.scheduled, n)) > 0 ||
		slices.ContainsFunc(withName(m.unfired, n), wasCancelledSince) ||
		slices.ContainsFunc(withName(m.jobs, n), wasPushedSince)
}

// mayExpire reports whether an id has a pending message with a lifetime. The command measures that by the system clock,
// which is not the clock of the sequence.
func (m *jobModel) mayExpire(g *jobGroup, n jobName) bool {
	return slices.ContainsFunc(g.tasks, func(t *task) bool {
		return t.name() == n && t.ttl != 0 && t.pending() && !t.passed
	})
}

// portable describes what an import keeps of a job. Leases and retry budgets are not moved.
func portable(j *job.Job) string {
	state := j.State
	switch {
	case j.CancelRequested:
		state = cancelled
	case state == running, state == retrying:
		state = waiting
	}
	text := fmt.Sprintf("%s %s, result %q", j.ID, state, j.Result)
	isUnfinished := func(a job.Attempt) bool { return a.Outcome == "running" || a.Outcome == "lost" || a.Outcome == "" }
	for _, a := range slices.DeleteFunc(slices.Clone(j.History), isUnfinished) {
		text += fmt.Sprintf(", attempt %d at %d: %s %q with %d lines",
			a.Number, a.StartedAt, a.Outcome, a.Error, len(a.Log))
	}
	return text
}

// verifyCopiedCounts compares the counts of the unfinished jobs with the model. Those of the final states must be the
// original's while no job may have been removed or forgotten.
func (r *jobRun) verifyCopiedCounts(target *harness, g *jobGroup) error {
	scope := scopeOf(jobQueue, g.name)
	want, err := r.h.b.Jobs.Count(r.h.ctx, scope)
	r.must(err)
	got, err := target.b.Jobs.Count(r.h.ctx, scope)
	if err != nil || r.lifetimes {
		return err
	}
	owed := len(those(g.tasks, func(t *task) bool { return t.pending() && !t.passed && t.cancelledAt() == 0 }))
	if n := got.Jobs; n[waiting]+n[retrying] != int64(owed) || n[running] != 0 || n[scheduled] != want.Jobs[scheduled] {
		return fmt.Errorf("J9: %s has %v, want %d waiting and %d scheduled", g.name, n, owed, want.Jobs[scheduled])
	}
	isGone := func(l *life) bool { return l.facts().removed || l.mayBeForgotten() }
	if got.Partial || want.Partial || slices.ContainsFunc(r.lives(g), isGone) {
		return nil
	}
	stopping := those(g.tasks, func(t *task) bool { return r.running(t) && t.cancelledAt() != 0 })
	want.Jobs[cancelled] += int64(len(stopping))
	if slices.ContainsFunc(job.States, func(s job.State) bool { return s.Final() && got.Jobs[s] != want.Jobs[s] }) {
		return fmt.Errorf("J9: %s has %v, want the final states of %v", g.name, got.Jobs, want.Jobs)
	}
	return nil
}
