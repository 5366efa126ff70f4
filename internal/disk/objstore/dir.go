package objstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"queend/internal/platform"
)

const (
	// An object is written to a temporary file in the root, and gets its name when it is complete.
	tempPrefix = ".upload-"
	// abandonedAfter is the age at which a temporary file is taken for the remains of a crash. Should its writer be
	// alive, the write fails.
	abandonedAfter = time.Hour
	// maxDirCalls bounds the threads that a file system that hangs can hold.
	maxDirCalls = 32
	// listPage is how many files a listing examines within one deadline.
	listPage = 1000
)

// dirStore keeps each object in a file. Several processes may share the directory.
type dirStore struct {
	path  string
	calls chan struct{} // has an element for each call into the file system that has not returned
}

// NewDir returns a store in a directory, whose file system must have hard links. Like a bucket, the directory is
// never created, so that nothing is written to the local disk in place of a volume that is not mounted.
func NewDir(path string) Store {
	return &dirStore{path: path, calls: make(chan struct{}, maxDirCalls)}
}

// inRoot runs work on a goroutine, and stops waiting for it when ctx ends or the time for moving some bytes is up.
// The root is opened for each call, because a volume may be mounted at any time.
func inRoot[T any](ctx context.Context, d *dirStore, bytes int64, work func(context.Context, *os.Root) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout(bytes))
	defer cancel()
	var none, result T
	done := make(chan error, 1)
	run := func() error {
		root, err := os.OpenRoot(d.path)
		if err != nil {
			return fmt.Errorf("the directory of the bucket must exist, and its volume be mounted: %w", err)
		}
		defer root.Close() //nolint:errcheck // nothing is written through this descriptor
		if result, err = work(ctx, root); err != nil {
			return fmt.Errorf("directory %s: %w", d.path, err)
		}
		return nil
	}
	if err := ctx.Err(); err != nil {
		return none, err
	}
	select {
	case d.calls <- struct{}{}:
		go func() {
			defer func() { <-d.calls }()
			done <- run()
		}()
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, fmt.Errorf("directory %s has not answered: %w", d.path, ctx.Err())
	}
}

func (d *dirStore) Put(ctx context.Context, key string, data []byte) error {
	return d.write(ctx, key, data, (*os.Root).Rename)
}

func (d *dirStore) Create(ctx context.Context, key string, data []byte) error {
	return d.write(ctx, key, data, func(root *os.Root, temp, key string) error {
		err := root.Link(temp, key)
		if errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%q: %w", key, ErrExists)
		}
		return err
	})
}

// naming gives a complete temporary file the name of its key.
type naming func(root *os.Root, temp, key string) error

func (d *dirStore) write(ctx context.Context, key string, data []byte, name naming) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	_, err := inRoot(ctx, d, int64(len(data)), func(ctx context.Context, root *os.Root) (any, error) {
		return nil, writeObject(ctx, root, key, bytes.NewReader(data), name)
	})
	return err
}

func (d *dirStore) Copy(ctx context.Context, from, to string) error {
	if err := CheckCopy(from, to); err != nil {
		return err
	}
	_, err := inRoot(ctx, d, LargestCopy, func(ctx context.Context, root *os.Root) (any, error) {
		f, _, err := openObject(root, from)
		if err != nil {
			return nil, err
		}
		defer f.Close() //nolint:errcheck // only read from
		return nil, writeObject(ctx, root, to, f, (*os.Root).Rename)
	})
	return err
}

func writeObject(ctx context.Context, root *os.Root, key string, data io.Reader, name naming) error {
	if err := removeAbandoned(root); err != nil {
		return err
	}
	temp := tempPrefix + rand.Text()
	defer root.Remove(temp) //nolint:errcheck // it was renamed, or removeAbandoned tries again
	// A caller that has stopped waiting may have changed the data while it was written.
	if err := cmp.Or(writeSynced(root, temp, data), ctx.Err()); err != nil {
		return err
	}
	return publish(root, temp, key, name)
}

func writeSynced(root *os.Root, name string, data io.Reader) error {
	f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, data); err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

// publish durably names a temporary file.
func publish(root *os.Root, temp, key string, name naming) (err error) {
	for range 10 { // a Delete may remove the new folder while it is still empty
		if err = root.MkdirAll(path.Dir(key), 0o700); err == nil {
			err = name(root, temp, key)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	if err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	// Whoever has created a folder, or the object that exists, may have crashed before syncing it.
	for folder := key; folder != "."; {
		folder = path.Dir(folder)
		if err := platform.SyncDir(filepath.Join(root.Name(), folder)); err != nil {
			return err
		}
	}
	return err
}

func removeAbandoned(root *os.Root) error {
	files, err := fs.ReadDir(root.FS(), ".")
	if err != nil {
		return err
	}
	for _, file := range files {
		if !strings.HasPrefix(file.Name(), tempPrefix) {
			continue
		}
		info, err := root.Lstat(file.Name())
		if err == nil && time.Since(info.ModTime()) > abandonedAfter {
			err = root.Remove(file.Name())
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func openObject(root *os.Root, key string) (f *os.File, size int64, err error) {
	notFound := fmt.Errorf("%q: %w", key, ErrNotFound)
	if f, err = root.Open(key); isMissing(err) {
		return nil, 0, notFound
	} else if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		return nil, 0, cmp.Or(err, f.Close(), notFound)
	}
	return f, info.Size(), nil
}

func (d *dirStore) GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := CheckRange(key, offset, length); err != nil {
		return nil, err
	}
	return inRoot(ctx, d, length, func(_ context.Context, root *os.Root) ([]byte, error) {
		f, size, err := openObject(root, key)
		if err != nil {
			return nil, err
		}
		defer f.Close() //nolint:errcheck // only read from
		data := make([]byte, max(0, min(length, size-offset)))
		if _, err := f.ReadAt(data, offset); err != nil {
			return nil, fmt.Errorf("%q: %v", key, err) // io.EOF must not be wrapped
		}
		return data, nil
	})
}

func (d *dirStore) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	if err := CheckFolder(folder); err != nil {
		return err
	}
	names, err := inRoot(ctx, d, 0, func(_ context.Context, root *os.Root) ([]string, error) {
		return namesAfter(root, folder, after)
	})
	if err != nil {
		return err
	}
	for page := range slices.Chunk(names, listPage) {
		entries, err := inRoot(ctx, d, 0, func(_ context.Context, root *os.Root) ([]Entry, error) {
			return withSizes(root, folder, page)
		})
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if err := visit(entry); err != nil {
				return err
			}
		}
	}
	return nil
}

func namesAfter(root *os.Root, folder, after string) (names []string, err error) {
	// Listing through the root would also read the attributes of every file, which is slow on NFS.
	info, err := root.Stat(path.Clean(folder))
	var files []fs.DirEntry
	if err == nil && info.IsDir() {
		files, err = os.ReadDir(filepath.Join(root.Name(), folder))
	}
	if err != nil && !isMissing(err) {
		return nil, err
	}
	for _, file := range files {
		name := file.Name()
		if file.IsDir() {
			name += "/"
		}
		if name > after && CheckKey(file.Name()) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names) // the slash moves some folders
	return names, nil
}

// withSizes leaves out the files that have been deleted since they were listed.
func withSizes(root *os.Root, folder string, names []string) (entries []Entry, err error) {
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			entries = append(entries, Entry{Name: name})
		} else if info, err := root.Stat(folder + name); err == nil {
			entries = append(entries, Entry{Name: name, Size: info.Size()})
		} else if !isMissing(err) {
			return nil, err
		}
	}
	return entries, nil
}

func (d *dirStore) Delete(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	_, err := inRoot(ctx, d, 0, func(_ context.Context, root *os.Root) (any, error) {
		// A folder that is not empty gives ErrExist, and is no object.
		if err := root.Remove(key); err != nil && !isMissing(err) && !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
		// As on a server, a folder ends with its last object.
		folder := path.Dir(key)
		for folder != "." && isDir(root, folder) && root.Remove(folder) == nil {
			folder = path.Dir(folder)
		}
		// Callers rely on the order of their deletions, also after a power cut.
		for ; ; folder = path.Dir(folder) {
			if err := platform.SyncDir(filepath.Join(root.Name(), folder)); folder == "." || !isMissing(err) {
				return nil, err
			}
		}
	})
	return err
}

func isDir(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	return err == nil && info.IsDir()
}
