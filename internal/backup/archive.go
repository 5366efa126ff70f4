package backup

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"
)

// The code in archive*.go reads and writes the backup format: a tar file that records its
// position in the log and a checksum of every file. It does not interpret
// the files.
//
//	BACKUP     JSON: format, LSN and time of the last record in it
//	...        the files, by their names in the data directory
//	MANIFEST   JSON: name, size and SHA-256 of each
//
// A backup without a MANIFEST is incomplete. In its place may be FAILED, a JSON string
// with the reason.
//
// Segment files never change, so a client that resumes an interrupted download can keep
// those it already has. The broker then omits them from the stream and marks them as
// kept in the MANIFEST.

const (
	headName     = "BACKUP"
	manifestName = "MANIFEST"
	failureName  = "FAILED"
	format       = 1

	maxFailureBytes = 64 << 10
)

// Point is the position in the log that a backup covers: every record up to and
// including LSN, and none after it.
type Point struct {
	LSN  uint64    `json:"lsn"`
	Time time.Time `json:"time"` // of that record

	// Bytes is the size of all files, so that a reader can check its disk first. It is 0 if unknown.
	Bytes int64 `json:"bytes,omitempty"`
	// ObjectsLeftOut counts the objects with offloaded messages that the backup only refers to. A restored
	// broker needs their bucket.
	ObjectsLeftOut int `json:"objectsLeftOut,omitempty"`
}

// ErrDamagedArchive is wrapped by the errors about a truncated or corrupted backup.
var ErrDamagedArchive = errors.New("backup is damaged")

type head struct {
	Format int `json:"format"`
	Point
}

type file struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
	Kept   bool   `json:"kept,omitempty"` // omitted, because the reader already has it
}

// ArchiveWriter writes a backup.
type ArchiveWriter struct {
	tar   *tar.Writer
	at    time.Time
	files []file
}

// NewArchiveWriter starts a backup that covers the log up to p.
func NewArchiveWriter(w io.Writer, p Point) (*ArchiveWriter, error) {
	b := &ArchiveWriter{tar: tar.NewWriter(w), at: p.Time}
	return b, b.json(headName, head{format, p})
}

func (w *ArchiveWriter) json(name string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := w.header(name, int64(len(data))); err != nil {
		return err
	}
	_, err = w.tar.Write(data)
	return err
}

func (w *ArchiveWriter) header(name string, size int64) error {
	return w.tar.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: w.at, Typeflag: tar.TypeReg})
}

// Add adds a file of size bytes. name is a slash-separated path inside the data
// directory.
func (w *ArchiveWriter) Add(name string, size int64, r io.Reader) error {
	if err := w.header(name, size); err != nil {
		return err
	}
	return w.record(w.tar, file{Name: name, Size: size}, r)
}

// Keep lists a file in the manifest, with its checksum, but omits its contents because
// the reader already has them.
func (w *ArchiveWriter) Keep(name string, size int64, r io.Reader) error {
	return w.record(io.Discard, file{Name: name, Size: size, Kept: true}, r)
}

// record copies the contents of f from r to dst and adds f to the manifest.
func (w *ArchiveWriter) record(dst io.Writer, f file, r io.Reader) error {
	sum := sha256.New()
	if n, err := io.Copy(io.MultiWriter(dst, sum), io.LimitReader(r, f.Size)); err != nil || n != f.Size {
		return errors.Join(err, fmt.Errorf("%s: %d bytes of %d", f.Name, n, f.Size))
	}
	f.SHA256 = hex.EncodeToString(sum.Sum(nil))
	w.files = append(w.files, f)
	return nil
}

// Close writes the manifest. Without it the backup is incomplete.
func (w *ArchiveWriter) Close() error {
	if err := w.json(manifestName, w.files); err != nil {
		return err
	}
	return w.tar.Close()
}

// Fail ends the backup in place of Close, and tells its reader why. That is possible only
// between two files.
func (w *ArchiveWriter) Fail(reason error) error {
	if err := w.json(failureName, reason.Error()); err != nil {
		return err
	}
	return w.tar.Close()
}

// ArchiveSink receives the contents of a backup from ReadArchive.
type ArchiveSink struct {
	Begin func(Point) error // called first; may be nil
	File  func(name string, size int64, r io.Reader) error
	// Kept is called at the end for each omitted file. If it is nil, a backup that omits
	// files counts as damaged.
	Kept func(name string, size int64, sha256 string) error
}

// ReadArchive passes every file of a backup to a sink and verifies it against the manifest. The
// manifest comes last, so the files can be trusted only if ReadArchive returns no error.
func ReadArchive(r io.Reader, to ArchiveSink) (Point, error) {
	t := tar.NewReader(r)
	p, err := readHead(t)
	if err == nil && to.Begin != nil {
		err = to.Begin(p)
	}
	if err != nil {
		return p, err
	}
	var got []file
	for {
		h, err := t.Next()
		if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, tar.ErrHeader) {
			return p, fmt.Errorf("%w: it ends early", ErrDamagedArchive)
		}
		if err != nil {
			return p, err
		}
		if h.Name == manifestName {
			return p, checkManifest(t, got, to.Kept)
		}
		if h.Name == failureName {
			return p, readFailure(t)
		}
		if h.Typeflag != tar.TypeReg || !filepath.IsLocal(filepath.FromSlash(h.Name)) {
			return p, fmt.Errorf("%w: it has %q, which is no file of a data directory", ErrDamagedArchive, h.Name)
		}
		sum := sha256.New()
		if err := to.File(h.Name, h.Size, io.TeeReader(t, sum)); err != nil {
			if errors.Is(err, io.ErrUnexpectedEOF) {
				return p, fmt.Errorf("%w: it ends early", ErrDamagedArchive)
			}
			return p, err
		}
		got = append(got, file{Name: h.Name, Size: h.Size, SHA256: hex.EncodeToString(sum.Sum(nil))})
	}
}

func readHead(t *tar.Reader) (Point, error) {
	var b head
	h, err := t.Next()
	if readError(err) != nil {
		return b.Point, err
	}
	if err != nil || h.Name != headName {
		return b.Point, errors.New("this is no backup of queend; a compressed one must be unpacked first, and an export needs queend import")
	}
	if err := json.NewDecoder(t).Decode(&b); err != nil {
		return b.Point, fmt.Errorf("%w: %s: %w", ErrDamagedArchive, headName, err)
	}
	if b.Format != format {
		return b.Point, fmt.Errorf("backup format %d, this program knows %d", b.Format, format)
	}
	return b.Point, nil
}

func readFailure(r io.Reader) error {
	var reason string
	if err := json.NewDecoder(io.LimitReader(r, maxFailureBytes)).Decode(&reason); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamagedArchive, failureName, err)
	}
	return fmt.Errorf("%w: the broker could not complete it: %s", ErrDamagedArchive, reason)
}

func checkManifest(r io.Reader, got []file, kept func(name string, size int64, sha256 string) error) error {
	var want []file
	if err := json.NewDecoder(r).Decode(&want); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamagedArchive, manifestName, err)
	}
	sent := slices.DeleteFunc(slices.Clone(want), func(f file) bool { return f.Kept })
	if len(sent) != len(got) || kept == nil && len(sent) != len(want) {
		return fmt.Errorf("%w: it has %d files of %d", ErrDamagedArchive, len(got), len(want))
	}
	for i := range sent {
		if sent[i] != got[i] {
			return fmt.Errorf("%w: %s does not match its checksum", ErrDamagedArchive, got[i].Name)
		}
	}
	for _, f := range want {
		if f.Kept {
			if err := kept(f.Name, f.Size, f.SHA256); err != nil {
				return err
			}
		}
	}
	return nil
}
