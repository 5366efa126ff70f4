package transfer

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/internal/backup"
	"queend/internal/backup/fsck"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/offline"
	"queend/internal/cli/remote"
	"queend/internal/config"
	"queend/internal/disk/objstore"
	"queend/internal/platform"
	"queend/internal/queue/produce"
	"queend/internal/store"
)

// backupSink writes the files that it receives into a backup and shows the progress.
type backupSink struct {
	c         *command.Console
	path      string // of the new file
	localOnly bool
	out       io.Writer
	w         *backup.ArchiveWriter
	point     backup.Point
	files     int
	kept      int // files that an earlier attempt had fetched
	bytes     int64
	progress  *command.Progress
}

func (s *backupSink) Begin(m store.Moment) error {
	return s.begin(backup.Point{LSN: uint64(m.LSN), Time: m.Time, Bytes: m.Bytes, ObjectsLeftOut: m.ObjectsLeftOut})
}

func (s *backupSink) begin(p backup.Point) (err error) {
	if err := s.c.ClaimSpace(s.path, p.Bytes); err != nil {
		return err
	}
	s.point = p
	s.w, err = backup.NewArchiveWriter(s.out, p)
	return err
}

func (s *backupSink) Add(name string, size int64, r io.Reader) error {
	s.files++
	s.bytes += size
	s.progress.Update("%d files, %d bytes: %s", s.files, s.bytes, name)
	return s.w.Add(name, size, r)
}

func BackupCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "backup", "DIR|URL OUT", "write a verified backup of a data directory or a running broker",
		`Writes a backup to the new file OUT, and prints the number and time of the last
log record in it. The source is a data directory that is not in use, which is
verified first, or the URL of a running broker. If a download is interrupted,
the segment files received are kept in OUT.part and the same command resumes it.
Exits with 3 if there is damage, and with 4 if the directory is in use.
It writes nothing if the backup does not fit on the disk of OUT.

The backup includes offloaded messages. Those of a directory are read from the
bucket of QUEEN_OBJECT_URL.`)
	var token string
	var asJSON, localOnly bool
	cmd.BoolFlag(&localOnly, "local-only", "leave out the offloaded messages; the restored broker needs their bucket")
	cmd.StringFlag(&token, "token", remote.TokenUsage)
	cmd.BoolFlag(&asJSON, "json", "print one JSON object")
	cmd.SpaceFlag()
	return cmd.Action(2, 2, func() int {
		s := &backupSink{c: c, path: cmd.Arg(1), localOnly: localOnly, progress: c.Progress()}
		var err error
		running := strings.Contains(cmd.Arg(0), "://")
		if running {
			if token, err = remote.Token(c, token); err != nil {
				return cmd.UsageError(err)
			}
			err = s.fromBroker(c, config.CleanValue(cmd.Arg(0)), cmd.Arg(1), token)
		} else {
			err = writeNew(cmd.Arg(1), func(out io.Writer) error { return s.fromDirectory(c, cmd.Arg(0), out) }, nil)
			if _, absent := os.Stat(cmd.Arg(0)); err != nil && errors.Is(absent, fs.ErrNotExist) && strings.Contains(cmd.Arg(0), ":") {
				err = fmt.Errorf("%w; the URL of a broker begins with http:// or https://", err)
			}
		}
		s.progress.End()
		if err != nil {
			return c.Fail("backup", err)
		}
		noteLeftOut(cmd, s.point)
		if running {
			if code := checkSegments(cmd, cmd.Arg(1)); code != exit.OK {
				return code
			}
		}
		if asJSON {
			command.PrintJSON(c.Stdout,
				map[string]any{"files": s.files, "kept": s.kept, "bytes": s.bytes, "point": s.point})
			return exit.OK
		}
		again := ""
		if s.kept > 0 {
			again = fmt.Sprintf(", %d of them fetched before", s.kept)
		}
		fmt.Fprintf(c.Stdout, "%d files%s, %d bytes, %s\n", s.files, again, s.bytes, pointText(s.point))
		return exit.OK
	})
}

// fromDirectory backs up a data directory that is not in use.
func (s *backupSink) fromDirectory(c *command.Console, dir string, out io.Writer) error {
	s.out = out
	outer := config.NewEnvironment(c.Environ).Get("FILE_BUFFER_DIR")
	if outer != "" && filepath.Clean(outer) != filepath.Join(dir, "spool") { // the backup has only those in dir
		if err := produce.CheckSpoolMigrated(outer); err != nil {
			return err
		}
	}
	bucket := func() (objstore.Store, error) { return config.OwnBucket(config.NewEnvironment(c.Environ)) }
	report := func(d fsck.Damage) { offline.PrintDamage(c.Stderr, d) }
	if err := fsck.BackupDir(context.Background(), dir, fsck.Offloaded{Bucket: bucket, LocalOnly: s.localOnly}, s, report); err != nil {
		return err
	}
	return s.w.Close()
}

// fromBroker backs up a running broker. If the download fails, the complete segment
// files are kept next to path for the next attempt.
func (s *backupSink) fromBroker(c *command.Console, url, path, token string) error {
	have, err := openParts(path + partSuffix)
	if err != nil {
		return err
	}
	err = writeNew(path, func(out io.Writer) error { return s.fetch(c, url, token, have, out) }, func(temp string) {
		if n, err := saveParts(c, temp, path+partSuffix, have); err != nil {
			fmt.Fprintf(c.Stderr, "queend backup: nothing could be kept of what came: %v\n", err)
		} else if n > 0 {
			fmt.Fprintf(c.Stderr, "queend backup: %d segment files are kept in %s; the same command goes on from them\n", n, path+partSuffix)
		}
	})
	if err == nil && have.file != nil {
		return errors.Join(have.close(), os.Remove(path+partSuffix))
	}
	return errors.Join(err, have.close())
}

// noteLeftOut says that a backup is not complete by itself.
func noteLeftOut(cmd *command.Command, p backup.Point) {
	if p.ObjectsLeftOut > 0 {
		cmd.Note("the backup leaves out %s with offloaded messages, so a broker that is restored from it needs the same QUEEN_OBJECT_URL",
			command.Count(p.ObjectsLeftOut, "object"))
	}
}

// pointText describes the point in the log that a backup covers.
func pointText(p backup.Point) string {
	if p.Time.IsZero() {
		return "of an empty broker"
	}
	return fmt.Sprintf("through record %d of %s", p.LSN, p.Time.Format(time.RFC3339Nano))
}

func checkAbsent(path string) error {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%s is there already", path))
}

// writeNew creates a new file atomically and durably. If writing fails and broken is
// not nil, broken can read the temporary file before it is removed.
func writeNew(path string, write func(io.Writer) error, broken func(temp string)) error {
	if err := checkAbsent(path); err != nil {
		return err
	}
	temp := path + ".tmp"
	lock, err := os.OpenFile(temp+".lock", os.O_CREATE|os.O_WRONLY, 0o600) // on SMB, a lock on temp would stop writes
	if err != nil {
		return err
	}
	if errors.Is(platform.Lock(lock), platform.ErrLocked) { // a system without locks must still take a backup
		return errors.Join(fmt.Errorf("another command is writing %s", temp), lock.Close())
	}
	defer os.Remove(lock.Name()) //nolint:errcheck // an empty file, which the next command would reuse
	defer lock.Close()           //nolint:errcheck // never written to
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(temp) //nolint:errcheck // already renamed after a success
	buffered := bufio.NewWriterSize(f, 1<<20)
	err = write(buffered)
	ferr := buffered.Flush()
	if err == nil {
		err = ferr
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close(), checkAbsent(path)); err != nil {
		if broken != nil {
			broken(temp)
		}
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return platform.SyncDir(filepath.Dir(path))
}
