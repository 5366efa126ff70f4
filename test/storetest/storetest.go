// Package storetest tests the contract of [objstore.Store].
package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/objstore"
)

// Run tests an implementation. Each call of open returns an empty store.
func Run(t *testing.T, open func(*testing.T) objstore.Store) {
	for name, test := range map[string]func(*testing.T, objstore.Store){
		"PutReplacesAndCreateDoesNot":    putReplacesAndCreateDoesNot,
		"OneOfConcurrentCreationsWins":   oneOfConcurrentCreationsWins,
		"ACopyOutlivesItsSource":         aCopyOutlivesItsSource,
		"AMissingObjectIsNotCopied":      aMissingObjectIsNotCopied,
		"ARangeEndsWithTheObject":        aRangeEndsWithTheObject,
		"ALargeObjectComesBack":          aLargeObjectComesBack,
		"AListingIsSortedAndShallow":     aListingIsSortedAndShallow,
		"ALongListingIsComplete":         aLongListingIsComplete,
		"DeletingLeavesNothing":          deletingLeavesNothing,
		"InvalidArgumentsAreRefused":     invalidArgumentsAreRefused,
		"ACancelledCallFails":            aCancelledCallFails,
		"TheProbePassesAndLeavesNothing": theProbePassesAndLeavesNothing,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, open(t))
		})
	}
}

func get(t *testing.T, s objstore.Store, key string, offset, length int64) string {
	t.Helper()
	data, err := s.GetRange(t.Context(), key, offset, length)
	assert.NilError(t, err)
	return string(data)
}

func list(t *testing.T, s objstore.Store, folder, after string) (entries []objstore.Entry) {
	t.Helper()
	assert.NilError(t, s.List(t.Context(), folder, after, func(e objstore.Entry) error {
		entries = append(entries, e)
		return nil
	}))
	return entries
}

func putReplacesAndCreateDoesNot(t *testing.T, s objstore.Store) {
	const key = "a/b c+ü%2F&?#"
	assert.NilError(t, s.Create(t.Context(), key, []byte("first")))
	assert.ErrorIs(t, s.Create(t.Context(), key, []byte("second")), objstore.ErrExists)
	assert.Equal(t, get(t, s, key, 0, 100), "first")
	assert.NilError(t, s.Put(t.Context(), key, []byte("3rd")))
	assert.Equal(t, get(t, s, key, 0, 100), "3rd")
	assert.DeepEqual(t, list(t, s, "a/", ""), []objstore.Entry{{Name: key[2:], Size: 3}})
}

func oneOfConcurrentCreationsWins(t *testing.T, s objstore.Store) {
	results := make([]error, 4)
	var writers sync.WaitGroup
	for i := range results {
		writers.Go(func() { results[i] = s.Create(t.Context(), "a/key", []byte{byte(i)}) })
	}
	writers.Wait()
	winner := int(get(t, s, "a/key", 0, 1)[0])
	for i, err := range results {
		if i == winner {
			assert.NilError(t, err)
		} else {
			assert.ErrorIs(t, err, objstore.ErrExists)
		}
	}
}

func aCopyOutlivesItsSource(t *testing.T, s objstore.Store) {
	const from, to = "a/b c+ü%2F&?#", "d/e/f g+ü%2F&?#"
	for _, data := range []string{"first", "", strings.Repeat("large", 1<<20)} { // each replaces the one before
		assert.NilError(t, s.Put(t.Context(), from, []byte(data)))
		assert.NilError(t, s.Copy(t.Context(), from, to))
		assert.Assert(t, get(t, s, from, 0, math.MaxInt64) == data)
		assert.NilError(t, s.Put(t.Context(), from, []byte("other")))
		assert.NilError(t, s.Delete(t.Context(), from))
		assert.Assert(t, get(t, s, to, 0, math.MaxInt64) == data)
	}
}

func aMissingObjectIsNotCopied(t *testing.T, s objstore.Store) {
	assert.NilError(t, s.Put(t.Context(), "a/key", []byte("old")))
	for _, from := range []string{"a/other", "b/key", "a", "a/key/below"} {
		assert.ErrorIs(t, s.Copy(t.Context(), from, "a/key"), objstore.ErrNotFound, from)
	}
	assert.Equal(t, get(t, s, "a/key", 0, 100), "old")
}

func aRangeEndsWithTheObject(t *testing.T, s objstore.Store) {
	assert.NilError(t, s.Put(t.Context(), "a/digits", []byte("0123456789")))
	assert.NilError(t, s.Put(t.Context(), "a/empty", nil))
	f := func(key string, offset, length int64, want string) {
		t.Helper()
		assert.Equal(t, get(t, s, key, offset, length), want)
	}
	f("a/digits", 0, 1, "0")
	f("a/digits", 3, 4, "3456")
	f("a/digits", 8, 4, "89")
	f("a/digits", 0, math.MaxInt64, "0123456789")
	f("a/digits", 9, math.MaxInt64, "9")
	f("a/digits", 3, 0, "")
	f("a/digits", 10, 1, "")
	f("a/digits", 11, 1, "")
	f("a/empty", 0, 5, "")
	for _, key := range []string{"a/other", "b/digits", "a", "a/digits/below"} {
		for _, length := range []int64{0, 1} {
			_, err := s.GetRange(t.Context(), key, 0, length)
			assert.ErrorIs(t, err, objstore.ErrNotFound, key)
		}
	}
}

func aLargeObjectComesBack(t *testing.T, s objstore.Store) {
	data := bytes.Repeat([]byte("seventeen bytes.."), 1<<20)
	assert.NilError(t, s.Create(t.Context(), "large", data))
	assert.ErrorIs(t, s.Create(t.Context(), "large", data), objstore.ErrExists)
	assert.Assert(t, get(t, s, "large", 1, math.MaxInt64) == string(data[1:]))
}

func aListingIsSortedAndShallow(t *testing.T, s objstore.Store) {
	for _, key := range []string{"t/c", "t/b/2", "t/b/1/x", "t/a", "t/d/1", "t/e", "tt"} {
		assert.NilError(t, s.Put(t.Context(), key, []byte(key)))
	}
	f := func(folder, after, want string) {
		t.Helper()
		var got []string
		for _, e := range list(t, s, folder, after) {
			got = append(got, fmt.Sprintf("{%s %d}", e.Name, e.Size))
		}
		assert.Equal(t, fmt.Sprint(got), want)
	}
	f("", "", "[{t/ 0} {tt 2}]")
	f("t/", "", "[{a 3} {b/ 0} {c 3} {d/ 0} {e 3}]")
	f("t/", "a", "[{b/ 0} {c 3} {d/ 0} {e 3}]")
	f("t/", "b/", "[{c 3} {d/ 0} {e 3}]")
	f("t/", "cc", "[{d/ 0} {e 3}]")
	f("t/", "e", "[]")
	f("t/b/", "", "[{1/ 0} {2 5}]")
	f("missing/", "", "[]")
	f("tt/", "", "[]")

	stop, visits := errors.New("stop"), 0
	assert.Equal(t, s.List(t.Context(), "t/", "", func(objstore.Entry) error { visits++; return stop }), stop)
	assert.Equal(t, visits, 1)
}

func aLongListingIsComplete(t *testing.T, s objstore.Store) {
	want := make([]objstore.Entry, 1010) // a page has 1,000
	const writers = 10
	var all sync.WaitGroup
	for first := range writers {
		all.Go(func() {
			for i := first; i < len(want); i += writers {
				want[i].Name = fmt.Sprintf("%04d", i)
				assert.Check(t, s.Put(t.Context(), "log/"+want[i].Name, nil))
			}
		})
	}
	all.Wait()
	assert.DeepEqual(t, list(t, s, "log/", "0002"), want[3:])
}

func deletingLeavesNothing(t *testing.T, s objstore.Store) {
	assert.NilError(t, s.Put(t.Context(), "a/b/c", []byte("x")))
	for _, other := range []string{"a/b/d", "a/b/c/d", "z/z"} {
		assert.NilError(t, s.Delete(t.Context(), other))
	}
	assert.Equal(t, get(t, s, "a/b/c", 0, 1), "x")
	assert.NilError(t, s.Delete(t.Context(), "a/b/c"))
	_, err := s.GetRange(t.Context(), "a/b/c", 0, 1)
	assert.ErrorIs(t, err, objstore.ErrNotFound)
	assert.Equal(t, len(list(t, s, "a/b/", "")), 0)
	assert.NilError(t, s.Create(t.Context(), "a/b/c", nil))
}

func invalidArgumentsAreRefused(t *testing.T, s objstore.Store) {
	for _, key := range []string{"", ".", "..", "../x", "a/../../x", "/x", "a//b", "a/", "a/.b", `..\x`, "\xff"} {
		_, err := s.GetRange(t.Context(), key, 0, 1)
		for _, err := range []error{
			err, s.Put(t.Context(), key, nil), s.Create(t.Context(), key, nil), s.Delete(t.Context(), key),
			s.List(t.Context(), key+"/", "", nil), s.Copy(t.Context(), key, "a"), s.Copy(t.Context(), "a", key),
		} {
			assert.ErrorContains(t, err, "is not a valid", key)
		}
	}
	assert.ErrorContains(t, s.List(t.Context(), "a", "", nil), "is not a valid folder")
	assert.ErrorContains(t, s.Copy(t.Context(), "a", "a"), "onto itself")
	_, err := s.GetRange(t.Context(), "a", -1, 1)
	assert.ErrorContains(t, err, "has no range")
	_, err = s.GetRange(t.Context(), "a", 0, -1)
	assert.ErrorContains(t, err, "has no range")
}

func aCancelledCallFails(t *testing.T, s objstore.Store) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.GetRange(ctx, "a", 0, 1)
	for _, err := range []error{
		err, s.Put(ctx, "a", nil), s.Create(ctx, "a", nil), s.Copy(ctx, "a", "b"), s.Delete(ctx, "a"), s.List(ctx, "", "", nil),
	} {
		assert.ErrorIs(t, err, context.Canceled)
	}
}

func theProbePassesAndLeavesNothing(t *testing.T, s objstore.Store) {
	assert.NilError(t, objstore.Probe(t.Context(), s, "t/probe"))
	assert.Equal(t, len(list(t, s, "t/", "")), 0)
}
