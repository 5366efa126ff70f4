package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"queend/internal/backup"
	"queend/internal/cli/command"
	"queend/internal/cli/remote"
)

// partSuffix ends the name of the file that keeps the segments of an interrupted
// backup.
const partSuffix = ".part"

// parts are the segment files that interrupted attempts have downloaded.
type parts struct {
	file   *os.File // nil if there are none, and after close
	byName map[string]backup.Part
}

// openParts opens the parts at path. A missing file means that there are none.
func openParts(path string) (*parts, error) {
	p := &parts{byName: map[string]backup.Part{}}
	var err error
	if p.file, err = os.Open(path); errors.Is(err, fs.ErrNotExist) {
		p.file = nil
		return p, nil
	} else if err != nil {
		return nil, err
	}
	found, err := backup.Parts(p.file)
	if err != nil {
		return nil, errors.Join(err, p.close())
	}
	for _, part := range found {
		p.byName[part.Name] = part
	}
	return p, nil
}

// close closes the file, which Windows requires before it is replaced or removed. A second call
// does nothing.
func (p *parts) close() error {
	file := p.file
	if file == nil {
		return nil
	}
	p.file = nil
	return file.Close()
}

// saveParts writes the complete segment files of the failed attempt in temp, and those
// kept before, to path. It returns their number, and closes before if it replaces its file.
func saveParts(c *command.Console, temp, path string, before *parts) (kept int, err error) {
	f, err := os.Open(temp)
	if err != nil {
		return 0, err
	}
	defer f.Close() //nolint:errcheck // only read from
	all, err := backup.Parts(f)
	if err != nil {
		return 0, err
	}
	if len(all) == 0 {
		return len(before.byName), nil
	}
	came := map[string]bool{}
	for i := range all {
		came[all[i].Name] = true
	}
	for name, part := range before.byName {
		if !came[name] {
			all = append(all, part)
		}
	}
	size := int64(0)
	for i := range all {
		size += all[i].Size()
	}
	if err := c.CheckSpace(path, size); err != nil {
		return 0, err
	}
	out, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return 0, err
	}
	defer os.Remove(out.Name()) //nolint:errcheck // already renamed after a success
	if err := errors.Join(backup.WriteParts(out, all), out.Sync(), out.Close(), before.close()); err != nil {
		return 0, err
	}
	return len(all), os.Rename(out.Name(), path)
}

// fetch downloads the backup of a running broker and verifies it as it arrives. The
// broker omits the files in have, which are copied from there instead.
func (s *backupSink) fetch(c *command.Console, url, token string, have *parts, out io.Writer) error {
	source, err := remote.OpenClient(c, url, token, nil)
	if err != nil {
		return err
	}
	s.out = out
	request := struct {
		Have []string `json:"have"`
	}{slices.AppendSeq([]string{}, maps.Keys(have.byName))}
	path := "/internal/backup"
	if s.localOnly {
		path += "?localOnly=true"
	}
	return source.Stream(context.Background(), path, request, func(body io.Reader) error {
		_, err := backup.ReadArchive(download{body}, backup.ArchiveSink{
			Begin: s.begin,
			File:  s.Add,
			Kept: func(name string, size int64, sum string) error {
				part, ok := have.byName[name]
				if !ok || part.SHA256 != sum || part.Size() != size {
					return fmt.Errorf("%s is kept of a backup of another broker: delete %s", name, have.file.Name())
				}
				s.kept++
				return s.Add(name, size, part)
			},
		})
		if err == nil {
			_, err = io.Copy(io.Discard, body) // the tar trailer after the manifest
		}
		if err != nil {
			return err
		}
		return s.w.Close()
	})
}

// download is the body of the response. Its errors tell a connection that has broken off from a damaged backup.
type download struct{ io.Reader }

func (d download) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && err != io.EOF {
		// It must not wrap io.ErrUnexpectedEOF, which package backup takes for damage.
		err = fmt.Errorf("the download broke off (%s); a follower or a proxy may have given up while the broker read a slow bucket, "+
			"so if this happens again, use the URL of the leader itself", err.Error())
	}
	return n, err
}
