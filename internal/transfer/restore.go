package transfer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"queend/internal/backup"
	"queend/internal/backup/restore"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/offline"
)

func RestoreCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "restore", "BACKUP DIR", "restore a backup into a new data directory",
		`Restores a backup into DIR, which must be new or empty, such as a mounted volume.
The data appears only after all checksums match and the directory is verified.
Exits with 3 if the backup is damaged. Never run the original broker and a
restored one at the same time. It needs as much disk space as BACKUP takes.`+bucketRestoreHelp)
	var check, asJSON bool
	cmd.BoolFlag(&check, "check", "only verify the backup; takes no DIR")
	cmd.BoolFlag(&asJSON, "json", "print one JSON object")
	fromBucket := bucketFlags(cmd)
	cmd.SpaceFlag()
	return cmd.Action(1, 2, func() int {
		if isBucketURL(cmd.Arg(0)) {
			fromBucket.asJSON = asJSON
			return fromBucket.run(check)
		}
		if fromBucket.list || fromBucket.selects() {
			return cmd.UsageError(errors.New("-to, -timeline and -list need the s3:// or file:// URL of a continuous backup"))
		}
		if fromBucket.takeOver {
			return cmd.UsageError(errors.New("-take-over needs the s3:// or file:// URL of a continuous backup"))
		}
		if check != (len(cmd.Args) == 1) || !check && cmd.Arg(1) == "" {
			fmt.Fprintln(c.Stderr, "queend restore: a directory is needed, or -check without one")
			return exit.Usage
		}
		p, files, err := restoreFile(cmd.Arg(0), cmd.Arg(1), c)
		if errors.Is(err, backup.ErrDamagedArchive) {
			cmd.Note("%v", err)
			return exit.Damaged
		}
		if err != nil {
			return c.Fail("restore", err)
		}
		noteLeftOut(cmd, p)
		if check {
			if code := checkSegments(cmd, cmd.Arg(0)); code != exit.OK {
				return code
			}
		}
		if asJSON {
			command.PrintJSON(c.Stdout, map[string]any{"files": files, "point": p})
			return exit.OK
		}
		fmt.Fprintf(c.Stdout, "%d files, %s\n", files, pointText(p))
		return exit.OK
	})
}

// restoreFile unpacks a backup into dir, or only verifies it if dir is "".
func restoreFile(path, dir string, c *command.Console) (p backup.Point, files int, err error) {
	in, err := os.Open(path)
	if err != nil {
		return p, 0, err
	}
	defer in.Close() //nolint:errcheck // only read from
	if info, err := in.Stat(); err == nil && info.IsDir() {
		return p, 0, fmt.Errorf("%s is a directory and no backup file; a bucket in a directory needs a file:// URL", path)
	}
	var target *restoreTarget
	if dir != "" {
		if target, err = newRestoreTarget(dir); err != nil {
			return p, 0, err
		}
		defer func() { err = errors.Join(err, target.close()) }()
	}
	info, err := in.Stat()
	if err != nil {
		return p, 0, err
	}
	begin := func(p backup.Point) error {
		switch {
		case dir == "":
			return nil
		case info.Mode().IsRegular(): // older backups do not give their size
			return c.ClaimSpace(dir, info.Size())
		}
		return c.ClaimSpace(dir, p.Bytes)
	}
	progress := c.Progress()
	take := func(name string, _ int64, r io.Reader) error {
		files++
		progress.Update("%d files: %s", files, name)
		if dir == "" {
			_, err := io.Copy(io.Discard, r)
			return err
		}
		return restoreOne(filepath.Join(target.staging, filepath.FromSlash(name)), r)
	}
	p, err = backup.ReadArchive(bufio.NewReaderSize(in, 1<<20), backup.ArchiveSink{Begin: begin, File: take})
	progress.End()
	if err != nil || dir == "" {
		return p, files, err
	}
	return p, files, verifyAndPublish(context.Background(), target, c)
}

// restoreOne writes and syncs one file.
func restoreOne(path string, r io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, r)
	return errors.Join(err, f.Sync(), f.Close())
}

// verifyAndPublish verifies and syncs the staging directory, then moves it into place.
func verifyAndPublish(ctx context.Context, target *restoreTarget, c *command.Console) error {
	if err := verifyRestored(ctx, target.staging, c); err != nil {
		return err
	}
	return target.publish()
}

// verifyRestored prints the damage of a directory.
func verifyRestored(ctx context.Context, dir string, c *command.Console) error {
	damage, err := restore.Verify(ctx, dir)
	for _, d := range damage {
		offline.PrintDamage(c.Stderr, d)
	}
	if len(damage) > 0 {
		err = errors.Join(err, fmt.Errorf("%w: what is in it is not whole", backup.ErrDamagedArchive))
	}
	return err
}
