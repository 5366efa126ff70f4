package peer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"queend/internal/disk/datadir"
	"queend/log"
)

const (
	// partialName is the file that is being received. A file gets its own name only when it is
	// verified and synced.
	partialName = ".partial"

	dirMode  = 0o700
	fileMode = 0o600

	// syncBytes bounds the unsynced data of a file. One sync of a whole large file would stall
	// the syncs of the Raft log on the same disk.
	syncBytes = 8 << 20
)

// stage is the directory that a transfer fills.
type stage struct {
	root  *os.Root
	found map[string]content // the files that earlier transfers left
	files map[string]bool    // the files of this transfer so far
	dirs  map[string]bool    // the directories above those, and "."
}

func openStage(dir string) (*stage, error) {
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &stage{root: root, found: map[string]content{}, files: map[string]bool{}, dirs: map[string]bool{".": true}}, nil
}

// survey reports the files that earlier transfers left. It hashes them anew, so a file that was
// damaged since is sent again.
func (s *stage) survey(report func(name string, c content) error) error {
	if err := s.root.RemoveAll(partialName); err != nil {
		return err
	}
	return fs.WalkDir(s.root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || checkName(name) != nil || len(s.found) == maxFiles {
			return err
		}
		f, err := s.root.Open(name)
		if err != nil {
			return err
		}
		digest := xxhash.New()
		size, err := io.Copy(digest, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		s.found[name] = content{size: size, hash: digest.Sum64()}
		return report(name, s.found[name])
	})
}

// claim makes name part of this transfer, and makes its directories.
func (s *stage) claim(name string) error {
	if s.files[name] || s.dirs[name] {
		return errors.New("the name occurs twice in the transfer")
	}
	if len(s.files)+len(s.dirs) > maxFiles {
		return fmt.Errorf("the transfer has more than %d files and directories", maxFiles)
	}
	s.files[name] = true
	return s.makeDir(path.Dir(name))
}

// makeDir makes a directory and its parents, in place of whatever else an earlier transfer left.
func (s *stage) makeDir(name string) error {
	if s.dirs[name] {
		return nil
	}
	if s.files[name] {
		return fmt.Errorf("%s is both a file and a directory in the transfer", name)
	}
	if err := s.makeDir(path.Dir(name)); err != nil {
		return err
	}
	s.dirs[name] = true
	if info, err := s.root.Lstat(name); err == nil && info.IsDir() {
		return nil
	}
	if err := s.root.RemoveAll(name); err != nil {
		return err
	}
	return s.root.Mkdir(name, dirMode)
}

// keep takes over a file that survey has reported.
func (s *stage) keep(name string, c content) error {
	if found, ok := s.found[name]; !ok || found != c {
		return fmt.Errorf("%w: it skipped a file that is not here", errProtocol)
	}
	return s.claim(name)
}

// store adds a file with the bytes that fill writes. If fill fails, nothing of them is kept.
func (s *stage) store(name string, fill func(io.Writer) error) error {
	if err := s.claim(name); err != nil {
		return err
	}
	if err := s.root.RemoveAll(name); err != nil {
		return err
	}
	f, err := s.root.OpenFile(partialName, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return err
	}
	if err = fill(&syncingWriter{file: f}); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, s.root.Remove(partialName))
	}
	return s.root.Rename(partialName, name)
}

// seal deletes what is not part of this transfer, and makes all names durable, including that
// of the stage itself.
func (s *stage) seal() error {
	for dir := range s.dirs {
		entries, err := fs.ReadDir(s.root.FS(), dir)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if name := path.Join(dir, entry.Name()); !s.files[name] && !s.dirs[name] {
				if err := s.root.RemoveAll(name); err != nil {
					return err
				}
			}
		}
		if err := datadir.SyncDir(filepath.Join(s.root.Name(), dir)); err != nil {
			return err
		}
	}
	return datadir.SyncDir(filepath.Join(s.root.Name(), ".."))
}

// syncingWriter syncs its file after every syncBytes.
type syncingWriter struct {
	file     *os.File
	unsynced int
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if w.unsynced += n; err == nil && w.unsynced >= syncBytes {
		w.unsynced, err = 0, log.SyncData(w.file)
	}
	return n, err
}
