// Package objstore gives access to the objects below one prefix of a bucket. It keeps them in a directory, and its
// package s3 on a server with the S3 API.
package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"
)

// Store holds objects that are written whole. Keys are relative to its prefix, and slashes divide them into folders.
//
// Its methods are safe for concurrent use, and each has a deadline of its own besides that of ctx. A write that
// fails may still read its data and take effect, even later. Apart from ErrExists, ErrNotFound and ErrArchived,
// an error says nothing about the object. None wraps io.EOF or io.ErrUnexpectedEOF, which readers take for damage.
type Store interface {
	// Put stores an object durably. It replaces one with the same key.
	Put(ctx context.Context, key string, data []byte) error
	// Create is Put, but fails with ErrExists if the key is taken. Of concurrent calls, at most one succeeds.
	// ErrExists may also mean that the call's own first attempt has succeeded.
	Create(ctx context.Context, key string, data []byte) error
	// Copy is Put with the contents of another object, which do not pass through the caller if there is a server. It
	// fails with ErrNotFound if that object is missing. Its deadline is that for [LargestCopy] bytes.
	Copy(ctx context.Context, from, to string) error
	// GetRange returns up to length bytes from an offset on. It returns fewer only at the end of the object, and
	// allocates no more than it returns.
	GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error)
	// List passes what is directly in a folder to visit, by ascending name, and only the names above after. The
	// folder is "" or ends in a slash, and need not exist. An error of visit ends the listing and is returned.
	List(ctx context.Context, folder, after string, visit func(Entry) error) error
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, key string) error
}

// LargestCopy is the size of the largest object that Copy is meant for.
const LargestCopy = 256 << 20

// Entry is an object or a folder in a listing.
type Entry struct {
	Name string // without the listed folder; that of a folder ends in a slash
	Size int64

	Archived bool // it cannot be read, because a lifecycle rule has moved it to an archive
}

var (
	// ErrExists is wrapped by the error of Create for a key that is taken.
	ErrExists = errors.New("the object exists already")
	// ErrDenied is wrapped by the error of a call that a server's policy does not allow.
	ErrDenied = errors.New("access is denied")
	// ErrArchived is wrapped by the error of GetRange or Copy for an object that has been moved to an archive.
	ErrArchived = errors.New("the object has been archived")
	// ErrUnsupported is wrapped by the error of a call that the server does not implement, or takes for invalid.
	ErrUnsupported = errors.New("the server does not support the request")
	// ErrNotFound is wrapped by the error of GetRange or Copy for a key that is not in an existing bucket.
	ErrNotFound = errors.New("there is no such object")
)

// IsDenied reports whether a server or a file system has refused a call for lack of a right.
func IsDenied(err error) bool {
	return errors.Is(err, ErrDenied) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// CheckKey rejects a key that would mean different things to a directory and a server. No part of a key is empty or
// begins with a dot.
func CheckKey(key string) error {
	if !fs.ValidPath(key) || strings.Contains("/"+key, "/.") || strings.Contains(key, `\`) {
		return fmt.Errorf("%q is not a valid key", key)
	}
	return nil
}

// CheckRange rejects invalid arguments of GetRange.
func CheckRange(key string, offset, length int64) error {
	if offset < 0 || length < 0 {
		return fmt.Errorf("%q has no range of %d bytes at %d", key, length, offset)
	}
	return CheckKey(key)
}

// CheckCopy rejects invalid arguments of Copy.
func CheckCopy(from, to string) error {
	err := cmp.Or(CheckKey(from), CheckKey(to))
	if err == nil && from == to { // S3 refuses that
		return fmt.Errorf("%q cannot be copied onto itself", from)
	}
	return err
}

// CheckFolder rejects an invalid folder of List.
func CheckFolder(folder string) error {
	if key, ok := strings.CutSuffix(folder, "/"); folder != "" && (!ok || CheckKey(key) != nil) {
		return fmt.Errorf("%q is not a valid folder", folder)
	}
	return nil
}

// Timeout returns the time after which a call that moves some bytes is given up: about 1.5 minutes for 16 MiB.
func Timeout(bytes int64) time.Duration {
	const bytesPerSecond, largestObject = 256 << 10, 1 << 30
	return time.Duration(30+min(bytes, largestObject)/bytesPerSecond) * time.Second
}
