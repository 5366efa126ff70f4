// Package faultystore is a bucket in memory that fails on demand. It has no goroutines, timers or randomness, so a
// seeded simulation can drive it. For the same reason its calls have no deadline of their own.
package faultystore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"queend/internal/disk/objstore"
)

// Op names a method of [objstore.Store].
type Op string

const (
	Put      Op = "Put"
	Create   Op = "Create"
	Copy     Op = "Copy"
	GetRange Op = "GetRange"
	List     Op = "List"
	Delete   Op = "Delete"
)

// Call describes a call to the hook.
type Call struct {
	Op  Op
	Key string // the folder of a List, and the target of a Copy
}

// Fault is what goes wrong with a call.
type Fault int

const (
	None       Fault = iota
	FailBefore       // the call fails and has no effect
	FailAfter        // the call takes effect, but its response is lost
	CutBody          // an upload or a read breaks off and fails; a listing fails after half of its entries
	FlipBit          // GetRange succeeds with one wrong bit; other calls are not affected
)

// ErrInjected is wrapped by the error of a call that a [Fault] has failed.
var ErrInjected = errors.New("injected fault")

// Store implements [objstore.Store].
type Store struct {
	mu      sync.Mutex
	objects map[string][]byte // the values are never changed, so clones share them
	hook    func(context.Context, Call) Fault

	archived map[string]bool
}

// New returns an empty store without faults.
func New() *Store { return &Store{objects: map[string][]byte{}, archived: map[string]bool{}} }

// SetHook sets the function that chooses the fault of each call, or nil. It runs before the call's effect and without
// the store's lock, so it may use the store, and may block to delay the call. If ctx has ended when it returns, the
// call fails. It then has no effect, unless the fault is FailAfter: that is a write that arrives late.
func (s *Store) SetHook(hook func(ctx context.Context, call Call) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

// Keys returns the keys of all objects in ascending order.
func (s *Store) Keys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objects))
}

// Clone returns an independent store with the same objects and no hook.
func (s *Store) Clone() *Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Store{objects: maps.Clone(s.objects), archived: maps.Clone(s.archived)}
}

// Object returns a copy of an object without calling the hook, or nil if there is none.
func (s *Store) Object(key string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.objects[key])
}

// Set stores an object without calling the hook. With [Store.Object], it damages one in any way.
func (s *Store) Set(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[key] = append([]byte{}, data...)
}

// Damage flips a bit in the middle of an object, which must exist and not be empty.
func (s *Store) Damage(key string) {
	data := s.Object(key)
	data[len(data)/2] ^= 1
	s.Set(key, data)
}

// Archive makes an object unreadable until it is written again, as a lifecycle rule does.
func (s *Store) Archive(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.archived[key] = true
}

// Remove deletes an object without calling the hook.
func (s *Store) Remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects, key)
}

// run asks the hook for the fault of a call, and runs its effect under the lock unless the fault prevents that.
func (s *Store) run(ctx context.Context, call Call, effect func() error) (fault Fault, err error) {
	if err := ctx.Err(); err != nil {
		return None, err
	}
	s.mu.Lock()
	hook := s.hook
	s.mu.Unlock()
	if hook != nil {
		fault = hook(ctx, call)
	}
	ended := ctx.Err()
	if fault == FailAfter || ended == nil && fault != FailBefore && (fault != CutBody || call.Op == List) {
		s.mu.Lock()
		err = effect()
		s.mu.Unlock()
	}
	if ended != nil {
		err = ended
	} else if fault != None && fault != FlipBit {
		err = ErrInjected
	}
	if err != nil {
		err = fmt.Errorf("%s %q: %w", call.Op, call.Key, err)
	}
	return fault, err
}

func (s *Store) Put(ctx context.Context, key string, data []byte) error {
	return s.write(ctx, Call{Put, key}, data)
}

func (s *Store) Create(ctx context.Context, key string, data []byte) error {
	return s.write(ctx, Call{Create, key}, data)
}

func (s *Store) write(ctx context.Context, call Call, data []byte) error {
	if err := objstore.CheckKey(call.Key); err != nil {
		return err
	}
	_, err := s.run(ctx, call, func() error {
		if _, taken := s.objects[call.Key]; taken && call.Op == Create {
			return objstore.ErrExists
		}
		s.objects[call.Key] = append([]byte{}, data...)
		delete(s.archived, call.Key)
		return nil
	})
	return err
}

func (s *Store) Copy(ctx context.Context, from, to string) error {
	if err := objstore.CheckCopy(from, to); err != nil {
		return err
	}
	_, err := s.run(ctx, Call{Copy, to}, func() error {
		object, ok := s.objects[from]
		if !ok {
			return fmt.Errorf("%q: %w", from, objstore.ErrNotFound)
		}
		if s.archived[from] {
			return objstore.ErrArchived
		}
		s.objects[to] = object
		return nil
	})
	return err
}

func (s *Store) GetRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	if err := objstore.CheckRange(key, offset, length); err != nil {
		return nil, err
	}
	fault, err := s.run(ctx, Call{GetRange, key}, func() error {
		object, ok := s.objects[key]
		if !ok {
			return objstore.ErrNotFound
		}
		if s.archived[key] {
			return objstore.ErrArchived
		}
		rest := object[min(offset, int64(len(object))):]
		data = bytes.Clone(rest[:min(length, int64(len(rest)))])
		return nil
	})
	if err != nil {
		return nil, err
	}
	if fault == FlipBit && len(data) > 0 {
		data[len(data)/2] ^= 1
	}
	return data, nil
}

func (s *Store) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	if err := objstore.CheckFolder(folder); err != nil {
		return err
	}
	entries := map[string]objstore.Entry{}
	fault, err := s.run(ctx, Call{List, folder}, func() error {
		for key, object := range s.objects {
			name, inFolder := strings.CutPrefix(key, folder)
			if slash := strings.IndexByte(name, '/'); slash >= 0 {
				name, object = name[:slash+1], nil
			}
			if inFolder && name > after {
				entries[name] = objstore.Entry{Name: name, Size: int64(len(object)), Archived: s.archived[folder+name]}
			}
		}
		return nil
	})
	names := slices.Sorted(maps.Keys(entries))
	if fault == CutBody {
		names = names[:len(names)/2]
	} else if err != nil {
		return err
	}
	for _, name := range names {
		if err := visit(entries[name]); err != nil {
			return err
		}
	}
	return err
}

func (s *Store) Delete(ctx context.Context, key string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	_, err := s.run(ctx, Call{Delete, key}, func() error {
		delete(s.objects, key)
		return nil
	})
	return err
}
