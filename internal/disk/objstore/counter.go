package objstore

import (
	"context"
	"errors"
	"sync/atomic"
)

// RequestCount is the number of calls of one kind to the bucket.
type RequestCount struct {
	Kind       string // "put", "create", "get", "list" or "delete"
	OK, Failed uint64 // an answer that a key is taken or missing is no failure
}

const (
	kindPut = iota
	kindCreate
	kindGet
	kindList
	kindDelete
)

var kindNames = [...]string{"put", "create", "get", "list", "delete"}

// Counter counts the calls of a store, except those of Copy, which a broker never makes.
type Counter struct {
	Store
	ok, failed [len(kindNames)]atomic.Uint64
}

func (s *Counter) count(kind int, err error) error {
	if err == nil || errors.Is(err, ErrExists) || errors.Is(err, ErrNotFound) {
		s.ok[kind].Add(1)
	} else {
		s.failed[kind].Add(1)
	}
	return err
}

// Counts returns the number of calls of each kind so far.
func (s *Counter) Counts() (all []RequestCount) {
	for kind, name := range kindNames {
		all = append(all, RequestCount{name, s.ok[kind].Load(), s.failed[kind].Load()})
	}
	return all
}

func (s *Counter) Put(ctx context.Context, key string, data []byte) error {
	return s.count(kindPut, s.Store.Put(ctx, key, data))
}

func (s *Counter) Create(ctx context.Context, key string, data []byte) error {
	return s.count(kindCreate, s.Store.Create(ctx, key, data))
}

func (s *Counter) GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := s.Store.GetRange(ctx, key, offset, length)
	return data, s.count(kindGet, err)
}

func (s *Counter) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	var ended error // by visit, which is no failure of the bucket
	err := s.Store.List(ctx, folder, after, func(e Entry) error {
		ended = visit(e)
		return ended
	})
	if ended != nil {
		s.ok[kindList].Add(1)
		return err
	}
	return s.count(kindList, err)
}

func (s *Counter) Delete(ctx context.Context, key string) error {
	return s.count(kindDelete, s.Store.Delete(ctx, key))
}
