package produce

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"queend/internal/disk/datadir"
	"queend/internal/state"
)

// Up to version 0.4.0, the spool of a single node was a directory:
//
//	<number>.spool                    "QSPOOL01", and then records in arrival order, up to about 64 MiB
//	failed/<number>-<position>.bin    a record or damaged bytes, which the drain set aside from there
//
// Numbers have 20 digits and rise. The log has the position up to which the files were drained, and a drained file
// was deleted before the next one was begun. The header is not read, because there is no other version and each
// record has its checksum.
const fileHeader = len("QSPOOL01")

var failedName = regexp.MustCompile(`^(\d{20})-(\d{1,18})\.bin(\.tmp)?$`)

// SpoolFile is a file of such a directory.
type SpoolFile struct {
	Path     string
	Start    int64 // the bytes before it need not be kept; it may lie beyond the end
	SetAside bool  // its records must not be pushed
}

// SpoolDirs returns the directories that may have such files. A backup archive brings them into the data directory,
// also for a broker that names another one as bufferDir.
func SpoolDirs(dataDir, bufferDir string) []string {
	dirs := []string{filepath.Join(dataDir, "spool")}
	if bufferDir != "" {
		dirs = append(dirs, bufferDir)
	}
	return dirs
}

// HasSpoolFiles reports whether one of some directories has such a file.
func HasSpoolFiles(dirs ...string) (bool, error) {
	for _, dir := range dirs {
		if files, err := SpoolFiles(dir, state.SpoolPosition{}); len(files) > 0 || err != nil {
			return err == nil, err
		}
	}
	return false, nil
}

// CheckSpoolMigrated is HasOldFiles for a command that does not read such files, and would give a wrong result beside
// them.
func CheckSpoolMigrated(dirs ...string) error {
	found, err := HasSpoolFiles(dirs...)
	if found {
		return fmt.Errorf("%s has spool files of an earlier version: start the broker once to move them into its log",
			strings.Join(dirs, " or "))
	}
	return err
}

// SpoolFiles lists a directory, which need not exist: first what was set aside, and then the others, each oldest first.
// The files must be deleted in that order.
func SpoolFiles(dir string, drained state.SpoolPosition) ([]SpoolFile, error) {
	entries, _, err := datadir.Numbered(dir, ".spool")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	pending := map[uint64]SpoolFile{}
	for number, entry := range entries {
		// A file before the position was drained, or it belongs to another log. The operator must decide.
		f := SpoolFile{
			Path: filepath.Join(dir, entry.Name()), Start: int64(fileHeader), SetAside: number < drained.File,
		}
		if number == drained.File {
			f.Start = max(f.Start, drained.Offset)
		}
		pending[number] = f
	}
	files, err := failedFiles(filepath.Join(dir, "failed"), pending)
	for _, number := range slices.Sorted(maps.Keys(pending)) {
		files = append(files, pending[number])
	}
	return files, err
}

func failedFiles(dir string, pending map[uint64]SpoolFile) (files []SpoolFile, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	byOrigin := map[string]SpoolFile{}
	for _, entry := range entries {
		parts := failedName.FindStringSubmatch(entry.Name())
		if parts == nil {
			continue
		}
		number, _ := strconv.ParseUint(parts[1], 10, 64)  //nolint:errcheck // a number out of range names no file
		position, _ := strconv.ParseInt(parts[2], 10, 64) //nolint:errcheck // 18 digits fit
		f := SpoolFile{Path: filepath.Join(dir, entry.Name()), SetAside: true}
		// The drain saved a record before it passed it, so the original may still be to come.
		origin, exists := pending[number]
		isCopy, isUnfinished := exists && position >= origin.Start, parts[3] != ""
		if isCopy || isUnfinished {
			f.Start = math.MaxInt64
		}
		byOrigin[fmt.Sprintf("%s-%020d%s", parts[1], position, parts[3])] = f
	}
	for _, origin := range slices.Sorted(maps.Keys(byOrigin)) {
		files = append(files, byOrigin[origin])
	}
	return files, nil
}

// CutSpoolRecord splits the contents of a file, which are not empty, after their first record. If that is damaged, its
// length may be too, so it is taken to end at the next mark.
func CutSpoolRecord(data []byte) (first, rest []byte) {
	size, whole := measure(data)
	if !whole {
		before, _, _ := bytes.Cut(data[1:], []byte(mark))
		size = 1 + len(before)
	}
	return data[:size], data[size:]
}
