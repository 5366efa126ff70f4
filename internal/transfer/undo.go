package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend"
	"queend/client"
	"queend/internal/backup/timeline"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/remote"
	"queend/internal/config"
	"queend/internal/engine"
	"queend/internal/platform"
	"queend/internal/state"
)

// undo is queend queue restore (OS38). It finds the changes in the audit trail (undofind.go) and waits for the backup
// (undobackup.go). It restores the moment before each change (undosource.go), exports what that has removed
// (undofilter.go), and imports it.
type undo struct {
	*remote.Remote
	before      time.Time
	entry       int
	yes, dryRun bool

	queue  string
	tenant queend.ID
	keys   engine.Config // only its encryption keys are set

	removals  []*change // all of the queue, the oldest first
	lastRead  int64     // the newest audit entry that has been read
	importing bool      // the queue may have been changed
	originals originals
}

func QueueRestoreCommand(c *command.Console) *cli.Command {
	u := &undo{Remote: remote.New(c, "queue restore", "QUEUE", "undo a purge or a deletion, from the continuous backup",
		`Brings back what a purge or a deletion has removed from a queue, while producers
and workers go on. Each group gets the messages that it had not completed. They
are appended, so they come after those that were pushed since. An interrupted
restore can be repeated.

The command needs the broker's variables for the bucket's endpoint and credentials,
and for an encrypted queue its keys. It only reads the bucket, and restores all the
broker's data into a scratch directory in TMPDIR.`+command.TimeHelp+remote.ConfirmHelp)}
	u.TimeFlag(&u.before, "before", "undo every purge and deletion of the queue since this `TIME`")
	u.IntFlag(&u.entry, "audit", "undo the one that has this `ID` in queend audit -json")
	u.BoolFlag(&u.yes, "yes", "do it without asking")
	u.BoolFlag(&u.dryRun, "dry-run", "only show what would be done")
	return u.Action(1, 1, u.run)
}

func (u *undo) run() int {
	if err := u.readSettings(); err != nil {
		return u.UsageError(err)
	}
	changes, err := u.findChanges()
	if err != nil {
		return u.Failed(err)
	}
	if len(changes) == 0 {
		return u.Result(u.summary(nil), "nothing is left to restore")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir, err := newScratch(config.NewEnvironment(u.Environ).Get("TMPDIR"))
	if err != nil {
		return u.Failed(err)
	}
	code := u.undoAll(ctx, changes, dir.path)
	if err := dir.remove(); err != nil {
		return u.Failed(err)
	}
	return code
}

func (u *undo) readSettings() (err error) {
	u.queue, u.tenant = u.Arg(0), state.DefaultTenant
	switch {
	case u.queue == "":
		return errors.New("the name of the queue is empty")
	case u.Spec.IsSet("before") == u.Spec.IsSet("audit"):
		return errors.New("give either -before or -audit; queend audit -queue lists the changes of a queue")
	case u.Spec.IsSet("audit"):
		err = command.InRange("audit", u.entry, 1, math.MaxInt)
	}
	if err == nil && u.Tenant != "" {
		u.tenant, err = queend.ParseID(u.Tenant)
	}
	if err = cmp.Or(err, platform.CheckBroker()); err != nil {
		return err
	}
	settings, err := config.Parse(slices.DeleteFunc(slices.Clone(u.Environ),
		func(variable string) bool { return !strings.HasPrefix(variable, "QUEEN_ENCRYPTION_KEY") }))
	if err == nil {
		u.keys = settings.Broker
	}
	return err
}

// findChanges leaves out the changes that have been undone. By now their messages may be consumed and removed, and
// their timers have fired, so that an import would not recognize them.
func (u *undo) findChanges() ([]*change, error) {
	all, err := u.readTrail(client.AuditQuery{Queue: u.queue, Limit: 1000})
	if err != nil {
		return nil, err
	}
	u.removals = all.removals()
	chosen, err := u.choose(u.removals)
	if err != nil {
		return nil, err
	}
	u.noteEarlierDeletion(chosen[0])
	return slices.DeleteFunc(chosen, func(c *change) bool {
		if c.isUndone() {
			u.Note("%s has been undone already", c)
		}
		return c.isUndone()
	}), nil
}

// noteEarlierDeletion names the deletion that has made the groups of a change register anew, if it is not undone.
func (u *undo) noteEarlierDeletion(first *change) {
	for _, c := range slices.Backward(u.removals[:slices.Index(u.removals, first)]) {
		if !c.deletes() {
			continue
		}
		if c.begun == never && !first.isUndone() {
			u.Note("if %s was a mistake too, undo both at once with -before %s; "+
				"only then do groups get what they have missed in between", c, c.Time)
		}
		return
	}
}

// undoAll returns the exit code.
func (u *undo) undoAll(ctx context.Context, changes []*change, dir string) int {
	sources, err := u.prepare(ctx, changes, dir)
	if err != nil {
		if ctx.Err() != nil {
			err = errors.New("interrupted")
		}
		u.Note("nothing was changed: %v%s", err, remote.NextStep(err))
		if errors.Is(err, timeline.ErrDamaged) {
			return exit.Damaged
		}
		return exit.Failure
	}
	if u.dryRun {
		return u.report(sources, "would restore")
	}
	if code := u.confirm(ctx, "restore "+u.describe(sources)); code != exit.OK {
		return code
	}
	if err := u.checkTrail(); err != nil {
		u.Note("nothing was changed: %v", err)
		return exit.Failure
	}
	u.importing = true
	if code := u.importAll(ctx, sources); code != exit.OK {
		u.Note("the restore is not complete; repeat the command, which adds only what is missing")
		return code
	}
	return u.report(sources, "restored")
}

// prepare restores the sources, and reads each once. That counts what was lost, and finds a missing key or object.
// It does the same for the earlier changes that bear on them, but does not return those.
func (u *undo) prepare(ctx context.Context, changes []*change, dir string) (sources []*source, err error) {
	backup, err := u.openBackup(ctx)
	if err != nil {
		return nil, err
	}
	u.originals = originals{}
	var read []*source
	for _, c := range u.removals {
		chosen := slices.Contains(changes, c)
		if !chosen && !slices.ContainsFunc(changes, c.bearsOn) {
			continue
		}
		if _, err := backup.historyAt(c.moment); err != nil && !chosen { // it would block all later restores
			u.Note("the earlier restore of %s is not taken into account: %v", c, err)
			continue
		}
		s, err := u.restoreSource(ctx, backup, c, filepath.Join(dir, c.ID))
		if err == nil {
			s.inherit(read)
			f := newUndoFilter(s)
			f.onlyCounts, f.originals = true, u.originals
			err = u.export(ctx, s, f, io.Discard, u.Progress())
			s.counts = f.counts
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c, err)
		}
		read = append(read, s)
		if !chosen {
			continue
		}
		for _, erasure := range c.erasures {
			u.Note("what audit entry %d has erased stays erased", erasure.number)
		}
		sources = append(sources, s)
	}
	return sources, nil
}

// confirm is Confirm, which a signal may end.
func (u *undo) confirm(ctx context.Context, plan string) int {
	answer := make(chan int, 1)
	go func() { answer <- u.Confirm(u.yes, plan) }()
	select {
	case code := <-answer:
		return code
	case <-ctx.Done():
		return exit.Failure
	}
}

// importAll imports the sources, the oldest first, and returns the exit code. The audit trail gets an entry before the
// first change, and one for each source that is complete.
func (u *undo) importAll(ctx context.Context, sources []*source) int {
	for _, s := range sources {
		if err := u.audit(s, false); err != nil {
			return u.Failed(err)
		}
	}
	// An interrupted restore goes on when its copies are back, so that it finds them and the order is kept.
	ordered := slices.Clone(sources)
	slices.SortStableFunc(ordered, func(a, b *source) int { return cmp.Compare(b.overtaken, a.overtaken) })
	// The groups must exist before any message does, and the newest settings must win.
	for i, s := range slices.Backward(sources) {
		comesNext := i == 0 && s == ordered[0]
		if !s.deletes() || comesNext {
			continue
		}
		f := newUndoFilter(s)
		f.onlySettings = true
		if code := u.importOne(ctx, s, f); code != exit.OK {
			return code
		}
	}
	for _, s := range ordered {
		if code := u.importOne(ctx, s, newUndoFilter(s)); code != exit.OK {
			return code
		}
		if err := u.audit(s, true); err != nil {
			return u.Failed(err)
		}
	}
	return exit.OK
}

// importOne pipes an export into an import, so that no plaintext reaches the disk. It returns the exit code.
func (u *undo) importOne(ctx context.Context, s *source, f *undoFilter) int {
	groups, err := remote.Read(u.Remote, u.Groups)
	if err != nil {
		return u.Failed(err)
	}
	f.liveGroups = slices.DeleteFunc(groups, func(g client.Group) bool { return g.QueueName != u.queue })
	m := newImporter()
	m.Remote, m.progress, m.expected = u.Remote, u.Progress(), s.counts.Messages
	m.undo, m.deleted, m.purged = &undoImport{u, s}, s.deletes(), !s.deletes()

	in, out := io.Pipe()
	defer context.AfterFunc(ctx, func() { out.CloseWithError(errors.New("interrupted")) })()
	exported := make(chan error, 1)
	go func() {
		err := u.export(ctx, s, f, out, new(command.Progress))
		out.CloseWithError(err)
		exported <- err
	}()
	err = m.readFrom(in)
	in.CloseWithError(err)
	err = cmp.Or(err, <-exported)
	return m.conclude(errors.Join(err, u.checkTrail()))
}

func (u *undo) audit(s *source, finished bool) error {
	ctx, cancel := u.Context(0)
	defer cancel()
	return u.Post(ctx, "/internal/import/restore", map[string]any{
		"queue": u.queue, "entry": s.number, "finished": finished,
		"messages": s.counts.Messages, "deadLetters": s.counts.DeadLetters, "timers": s.counts.Timers,
	}, new(struct{}))
}
