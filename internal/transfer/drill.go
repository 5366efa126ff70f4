package transfer

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/backup/restore"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/disk/datadir"
)

func BucketDrillCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "bucket drill", "", "prove that the backup can be restored, and time that",
		`Restores the newest state from QUEEN_OBJECT_URL into a scratch directory below
TMPDIR, as QUEEN_OBJECT_RESTORE would. It verifies that, reads the end of
every object with offloaded messages, and removes the directory. It only reads the
bucket, and the broker may run meanwhile. Exits with 3 if the backup is damaged or
an object cannot be read, with 2 at a fork, and with 1 if there is nothing to restore.`)
	b := &bucketRestore{Command: cmd, name: "bucket drill"}
	b.timelineFlag()
	cmd.BoolFlag(&b.asJSON, "json", "print one JSON object")
	cmd.SpaceFlag()
	return cmd.Action(0, 0, b.drill)
}

// drillReport is the output of bucket drill -json.
type drillReport struct {
	Timeline       string  `json:"timeline"`
	Time           string  `json:"time"`
	LSN            uint64  `json:"lsn"`
	Bytes          int64   `json:"bytes"` // of the restored directory
	Objects        int     `json:"objects"`
	MissingObjects int     `json:"missingObjects"`
	Seconds        float64 `json:"seconds"`
}

// drill follows OS37, and returns the exit code.
func (b *bucketRestore) drill() int {
	env := config.NewEnvironment(b.Environ)
	bucket, err := config.OwnBucket(env)
	if err != nil {
		return b.UsageError(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	began := time.Now()
	var all []restore.History
	b.Progress().During("reading the bucket", func() { all, err = restore.SurveyFor(ctx, bucket, b.timeline) })
	if err != nil {
		return b.failed(ctx, err)
	}
	history, code := b.choose(ctx, all)
	if history == nil {
		return code
	}
	req := restore.Request{Bucket: bucket, History: history, Now: time.Now, Resume: true, Drill: true}
	report, err := b.inScratch(ctx, req, env.Get("TMPDIR"))
	if err != nil {
		return b.failed(ctx, err)
	}
	report.Seconds = time.Since(began).Round(time.Millisecond).Seconds()
	b.printDrill(&report)
	if report.MissingObjects > 0 {
		b.Note("the bucket has lost or does not serve %d of %s with offloaded messages", report.MissingObjects,
			command.Count(report.Objects, "object"))
		return exit.Damaged
	}
	return exit.OK
}

// inScratch restores into a new directory below tmp, verifies it and removes it.
func (b *bucketRestore) inScratch(ctx context.Context, req restore.Request, tmp string) (r drillReport, err error) {
	dir, err := newScratch(tmp)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, dir.remove()) }()
	req.Dir = dir.path
	req.Home = req.Dir
	res, err := b.rebuild(ctx, req)
	if err != nil {
		return r, err
	}
	b.Progress().During("verifying", func() { err = verifyRestored(ctx, req.Dir, b.Console) })
	if err != nil {
		return r, err
	}
	r = drillReport{
		Timeline: req.History.Timeline.String(), Time: restore.Format(res.Time), LSN: uint64(res.LSN),
		Objects: res.Objects.Count, MissingObjects: res.Objects.Missing,
	}
	r.Bytes, err = datadir.Size(req.Dir)
	return r, err
}

func (b *bucketRestore) printDrill(r *drillReport) {
	if b.asJSON {
		command.PrintJSON(b.Stdout, r)
		return
	}
	b.Printf("restored and verified %s in %.3f s\n", command.FormatBytes(r.Bytes), r.Seconds)
	b.Printf("timeline %s, record %d of %s\n", r.Timeline, r.LSN, r.Time)
	if r.Objects > 0 && r.MissingObjects == 0 {
		b.Printf("%s with offloaded messages can be read; queend verify -cold checks all their bytes\n",
			command.Count(r.Objects, "object"))
	}
}
