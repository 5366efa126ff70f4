package ship

import (
	"context"
	"errors"
	"sync/atomic"

	"queend/internal/base/objstore"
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

// countingStore counts the calls of a store.
type countingStore struct {
	objstore.Store
	ok, failed [len(kindNames)]atomic.Uint64
}

func (s *countingStore) count(kind int, err error) error {
	if err == nil || errors.Is(err, objstore.ErrExists) || errors.Is(err, objstore.ErrNotFound) {
		s.ok[kind].Add(1)
	} else {
		s.failed[kind].Add(1)
	}
	return err
}

func (s *countingStore) counts() (all []RequestCount) {
	for kind, name := range kindNames {
		all = append(all, RequestCount{name, s.ok[kind].Load(), s.failed[kind].Load()})
	}
	return all
}

func (s *countingStore) Put(ctx context.Context, key string, data []byte) error {
	return s.count(kindPut, s.Store.Put(ctx, key, data))
}

func (s *countingStore) Create(ctx context.Context, key string, data []byte) error {
	return s.count(kindCreate, s.Store.Create(ctx, key, data))
}

func (s *countingStore) GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := s.Store.GetRange(ctx, key, offset, length)
	return data, s.count(kindGet, err)
}

func (s *countingStore) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	var ended error // by visit, which is no failure of the bucket
	err := s.Store.List(ctx, folder, after, func(e objstore.Entry) error {
		ended = visit(e)
		return ended
	})
	if ended != nil {
		s.ok[kindList].Add(1)
		return err
	}
	return s.count(kindList, err)
}

func (s *countingStore) Delete(ctx context.Context, key string) error {
	return s.count(kindDelete, s.Store.Delete(ctx, key))
}
