package transfer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"queend"
	"queend/internal/backup"
	"queend/internal/backup/restore"
	"queend/internal/backup/timeline"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
)

const bucketRestoreHelp = `

BACKUP may also be the s3:// or file:// URL of a continuous backup, with the endpoint
and the credentials in the same variables as for the broker. Its last record is
restored, or the moment that -to names. Exits with 3 if a gap or a damaged object is
in the way, and names the last moment before it. It follows the chain of timelines,
and exits with 2 at a fork. The restored broker holds retention and timers until
queend maintenance -release.

Offloaded messages are copied within the bucket, which needs the right to write.
With -take-over, for a broker that is gone for good, they are used where they are,
and the restored broker succeeds all timelines, which ends a fork. If some are lost,
it restores the rest and exits with 3.

A TIME is a span before now, such as 90s, 1h30m or "10 minutes ago", or a time with
its zone, such as 2026-01-31T09:30:00.25Z.`

// restoreGCPercent replaces the collector's default, which would double the memory of the state and of the
// downloads.
const restoreGCPercent = 25

// isBucketURL also accepts a URL that is wrong, so that its error names the right form, unless a file has that name.
func isBucketURL(backup string) bool {
	if strings.HasPrefix(backup, "s3://") || strings.HasPrefix(backup, "file://") {
		return true
	}
	_, err := os.Lstat(backup)
	return err != nil && (strings.HasPrefix(backup, "s3:") || strings.HasPrefix(backup, "gs://"))
}

// bucketRestore is queend restore for the URL of a continuous backup (OS14).
type bucketRestore struct {
	*command.Command
	name     string    // of the command
	to       time.Time // zero for the last record
	timeline queend.ID // zero for the end of the chain
	takeOver bool
	list     bool
	asJSON   bool
}

// bucketFlags adds the flags that need a URL.
func bucketFlags(cmd *command.Command) *bucketRestore {
	b := &bucketRestore{Command: cmd, name: "restore"}
	cmd.EachFlag("to", "restore the state that a continuous backup had at this `TIME`", func(text string) (err error) {
		b.to, err = parseMoment(text, time.Now())
		return err
	})
	b.timelineFlag()
	cmd.BoolFlag(&b.takeOver, "take-over", "succeed all earlier brokers, and adopt their offloaded messages")
	cmd.BoolFlag(&b.list, "list", "only list the timelines and periods of a continuous backup; takes no DIR")
	return b
}

func (b *bucketRestore) timelineFlag() {
	b.EachFlag("timeline", "restore the timeline with this `ID`, if there is a fork", func(text string) (err error) {
		if b.timeline, err = queend.ParseID(text); err != nil || b.timeline.IsZero() {
			return errors.New("give the id of a timeline, as -list prints it")
		}
		return nil
	})
}

// parseMoment reads a time that is exact and has passed.
func parseMoment(text string, now time.Time) (time.Time, error) {
	if _, err := time.Parse(time.DateOnly, strings.TrimSpace(text)); err == nil {
		return time.Time{}, fmt.Errorf("%q is a whole day; add a time and its zone, such as T09:30:00Z", text)
	}
	if _, err := time.Parse("2006-01-02T15:04:05", strings.TrimSpace(text)); err == nil {
		return time.Time{}, fmt.Errorf("%q has no zone; add Z for UTC, or an offset such as +01:00", text)
	}
	switch moment, err := command.ParseTime(text, now); {
	case err != nil:
		return time.Time{}, fmt.Errorf("%q is not a span such as 10m, or a time with its zone such as 2026-01-31T09:30:00Z", text)
	case moment.After(now):
		return time.Time{}, fmt.Errorf("%s is in the future; without -to, the last record is restored", command.FormatTime(moment))
	case moment.Unix() < 0: // the zero time would select the last record
		return time.Time{}, fmt.Errorf("%s is before any backup", command.FormatTime(moment))
	default:
		return moment, nil
	}
}

// selects reports whether a flag says what to restore.
func (b *bucketRestore) selects() bool { return !b.to.IsZero() || !b.timeline.IsZero() }

func (b *bucketRestore) checkUsage(check bool) error {
	switch {
	case check:
		return errors.New("-check reads a backup file; for a URL, use -list, or restore into a spare directory, which verifies it")
	case b.list && (len(b.Args) > 1 || b.selects()):
		return errors.New("-list takes no directory, -to or -timeline")
	case b.list && b.takeOver:
		return errors.New("-list restores nothing, so it takes no -take-over")
	case !b.list && b.Arg(1) == "":
		return errors.New("a directory is needed, or -list without one")
	}
	return nil
}

// run returns the exit code.
func (b *bucketRestore) run(check bool) int {
	if err := b.checkUsage(check); err != nil {
		return b.UsageError(err)
	}
	bucket, err := config.OpenBucket(config.NewEnvironment(b.Environ), b.Arg(0))
	if err != nil {
		return b.UsageError(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	var all []restore.History
	b.Progress().During("reading the bucket", func() { all, err = restore.SurveyFor(ctx, bucket, b.timeline) })
	switch {
	case err != nil:
		return b.failed(ctx, err)
	case b.list && len(all) == 0:
		b.Note("%v", restore.ErrNoBackup)
		return exit.Empty
	case b.list:
		b.printTimelines(all)
		return exit.OK
	}
	history, code := b.choose(ctx, all)
	if history == nil {
		return code
	}
	res, err := b.restore(ctx, restore.Request{Bucket: bucket, History: history, To: b.to, Now: time.Now, TakeOver: b.takeOver})
	if err != nil {
		return b.failed(ctx, err)
	}
	b.printResult(history.Timeline, res)
	if res.Objects.Missing > 0 {
		b.Note("%s is restored, but without the messages of the objects that are lost", b.Arg(1))
		return exit.Damaged
	}
	return exit.OK
}

// choose returns the timeline that is meant, or nil and the exit code.
func (b *bucketRestore) choose(ctx context.Context, all []restore.History) (*restore.History, int) {
	history, err := restore.Choose(all, b.timeline, b.to)
	if errors.Is(err, restore.ErrAmbiguous) {
		b.printTimelines(all)
		return nil, b.UsageError(fmt.Errorf("%w; choose one with -timeline ID", err))
	} else if err != nil {
		return nil, b.failed(ctx, err)
	}
	return history, exit.OK
}

// restore completes a request, and makes the directory from it.
func (b *bucketRestore) restore(ctx context.Context, req restore.Request) (res restore.Result, err error) {
	target, err := newRestoreTarget(b.Arg(1))
	if err != nil {
		return res, err
	}
	defer func() { err = errors.Join(err, target.close()) }()
	req.Dir, req.Home = target.staging, target.dir
	res, err = b.rebuild(ctx, req)
	if err == nil {
		b.Progress().During("verifying", func() { err = verifyAndPublish(ctx, target, b.Console) })
	}
	if err != nil && !target.published {
		err = errors.Join(err, res.Objects.Discard(ctx, req.Bucket))
	}
	return res, err
}

// rebuild runs a request, and shows its progress.
func (b *bucketRestore) rebuild(ctx context.Context, req restore.Request) (restore.Result, error) {
	if os.Getenv("GOGC") == "" {
		defer debug.SetGCPercent(debug.SetGCPercent(restoreGCPercent))
	}
	progress := b.Progress()
	defer progress.End()
	req.Claim = func(bytes int64) error { return b.ClaimSpace(req.Home, bytes) }
	req.Note = func(damage error) {
		progress.End()
		b.Note("trying an earlier base: %v", damage)
	}
	req.Progress = func(p restore.Progress) {
		switch {
		case p.Copying:
			progress.Update("copying offloaded messages: %s of %s", command.FormatBytes(p.Bytes), command.FormatBytes(p.Total))
		case p.Reached.IsZero():
			progress.Update("downloading the base: %s of %s", command.FormatBytes(p.Bytes), command.FormatBytes(p.Total))
		default:
			progress.Update("replaying the log: at %s", restore.Format(p.Reached))
		}
	}
	return restore.Run(ctx, req)
}

// failed reports an error, and returns its exit code.
func (b *bucketRestore) failed(ctx context.Context, err error) int {
	switch {
	case ctx.Err() != nil:
		b.Note("interrupted before the restore was complete: %v", err)
		return exit.Failure
	case errors.Is(err, timeline.ErrDamaged), errors.Is(err, backup.ErrDamagedArchive):
		b.Note("%v", err)
		return exit.Damaged
	}
	return b.Fail(b.name, err)
}

func (b *bucketRestore) printResult(id queend.ID, res restore.Result) {
	moment, digest := restore.Format(res.Time), fmt.Sprintf("%016x", uint64(res.Digest))
	if b.asJSON {
		result := map[string]any{
			"time": moment, "timeline": id.String(), "lsn": res.LSN, "digest": digest,
			"atEnd": res.AtEnd, "held": true, "spooled": res.Spooled,
		}
		if o := res.Objects; o.Count > 0 {
			result["objects"] = map[string]any{
				"timeline": o.Timeline.String(), "count": o.Count, "bytes": o.Bytes, "takenOver": b.takeOver, "missing": o.Missing,
			}
		}
		command.PrintJSON(b.Stdout, result)
		return
	}
	b.Printf("restored to %s\ntimeline %s, record %d, digest %s\n", moment, id, res.LSN, digest)
	say := func(text string) { b.Printf("%s\n", command.Paragraph(b.Width, "", text)) }
	switch {
	case !res.AtEnd:
		say("The bucket has later records, which were left out.")
	case b.to.After(res.Time):
		say(fmt.Sprintf("You asked for %s, but the bucket has nothing later than the time above. Either the broker was idle, or its "+
			"last writes are not uploaded. If it still runs, check that queend bucket status reaches your moment.", restore.Format(b.to)))
	default:
		say("The bucket has nothing later. If there were later writes, they had not been uploaded.")
	}
	if res.Spooled > 0 {
		say(fmt.Sprintf("The spool has %s, which the broker delivers once push maintenance is off.",
			command.Count(res.Spooled, "message")))
	}
	if res.Objects.Count > 0 {
		say(b.objectsText(res.Objects))
	}
	say("Retention and timers are held. Start the broker, check its data, and then run:")
	b.Printf("  queend maintenance -release\n")
}

// objectsText says what the restore has left in the bucket.
func (b *bucketRestore) objectsText(o restore.Objects) string {
	text := fmt.Sprintf("The broker needs this bucket for %s with offloaded messages (%s).", command.Count(o.Count, "object"), command.FormatBytes(o.Bytes))
	if !b.takeOver {
		return fmt.Sprintf("%s It has its own copies in %s/, which a cluster that is made from it needs too. "+
			"They have not been read; queend verify -cold does that.", text, o.Timeline)
	}
	text += " It has taken them over in place."
	for _, id := range o.Adopted {
		text += fmt.Sprintf(" Keep the folder %s/.", id)
	}
	if o.Missing > 0 {
		text += fmt.Sprintf(" The bucket has lost %d of them; queend verify -cold names their messages.", o.Missing)
	}
	return text
}
