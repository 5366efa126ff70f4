package fsck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// KeyChecker checks the keys of a broker that starts.
type KeyChecker struct {
	engine *engine.Engine
	state  *state.State
	store  *store.Store
	scan   KeyScan

	cold    []stretch // what has yet to be read of the sample of offloaded messages
	retryAt int64     // a value of Config.Now
}

// How long the sample of offloaded messages waits for the bucket.
const (
	startWait      = 5 * time.Second
	backgroundWait = time.Minute
)

const advice = `run "queend key check" before you destroy a key`

// NewKeyChecker returns a KeyChecker.
func NewKeyChecker(e *engine.Engine, st *store.Store) *KeyChecker {
	svc := &KeyChecker{engine: e, state: e.State, store: st}
	svc.scan = KeyScan{State: e.State, Keys: e.Keys, Open: st.ReadIfLocal}
	return svc
}

// Check runs at startup. It fails only if encryption is required.
func (svc *KeyChecker) Check() error {
	s := &svc.scan
	s.begin(sampleBytes)
	s.sampleRows()
	if svc.usesEncryption() { // any other broker starts without these reads
		svc.checkFiles()
		if svc.engine.Keys.AllowsPlaintext() {
			svc.engine.Config.Log.Warn("some queues have encryptionEnabled, but there is no QUEEN_ENCRYPTION_KEY, " +
				"so their new payloads are stored as plaintext")
		}
	}
	if missing := s.report.Missing; missing.Count > 0 && svc.engine.Config.EncryptionRequired {
		return fmt.Errorf("QUEEN_ENCRYPTION_REQUIRED is set, but %w (found in %s)", svc.engine.Keys.KeyError(),
			missing.First)
	}
	svc.logFindings()
	return nil
}

func (svc *KeyChecker) usesEncryption() bool {
	for _, q := range svc.state.Queues {
		if q.Options.EncryptionEnabled {
			return true
		}
	}
	return svc.engine.Keys.HasKey
}

// checkFiles takes the samples, and then reads as much of the rest as a start has time for.
func (svc *KeyChecker) checkFiles() {
	s := &svc.scan
	for _, step := range []func(){
		func() { s.sampleQueues(true) },
		func() { s.sampleQueues(false) }, // the option may have been switched off since
		s.walk,
	} {
		s.budget = sampleBytes
		step()
		if s.report.Missing.Count > 0 {
			return
		}
	}
	svc.cold = slices.Concat(s.chooseCold(true), s.chooseCold(false))
	if s.spent() || len(svc.cold) > 0 {
		svc.engine.Config.Log.Info("the encryption keys are checked against only a sample of the stored data; " +
			advice)
	}
	// A member must not wait for the bucket, because it also starts anew when it loses the lead.
	if svc.engine.Replica == nil {
		svc.readCold(startWait)
	}
}

// FinishIfDue reads the offloaded messages that the start could not wait for.
func (svc *KeyChecker) FinishIfDue() error {
	if len(svc.cold) > 0 && svc.engine.Config.Now() >= svc.retryAt {
		svc.retryAt = svc.engine.Config.Now() + state.Minute
		svc.scan.begin(sampleBytes)
		svc.readCold(backgroundWait)
		svc.logFindings()
	}
	return nil
}

func (svc *KeyChecker) logFindings() {
	r := &svc.scan.report
	if r.Missing.Count > 0 {
		svc.engine.Keys.NoteUndecryptable(r.Missing.First)
	}
	if r.Doubtful.Count > 0 {
		svc.engine.Config.Log.Warn("no encryption key decrypts a stored value; "+advice, "found", r.Doubtful.First)
	}
	if r.Unread.Count > 0 && svc.engine.Tasks.Context.Err() == nil {
		svc.engine.Config.Log.Warn("stored data could not be read to check the encryption key; "+advice,
			"error", r.Unread.First)
	}
}

// readCold examines the beginning of each stretch in cold, and keeps those for which the bucket has failed.
func (svc *KeyChecker) readCold(wait time.Duration) {
	ctx, cancel := context.WithTimeout(engine.WithTask(svc.engine.Tasks.Context, engine.TaskKeyCheck), wait)
	defer cancel()
	sample := svc.cold
	messages, errs := make([][]segment.Message, len(sample)), make([]error, len(sample))
	var reads sync.WaitGroup
	for i := range sample {
		reads.Go(func() { messages[i], errs[i] = svc.fetch(ctx, &sample[i]) })
	}
	reads.Wait()
	svc.cold = nil
	for i, x := range sample {
		for k := range messages[i] {
			svc.engine.LockedFor(engine.TaskKeyCheck, func() { svc.scan.message(x.partition, &messages[i][k]) })
		}
		svc.scan.noteUnread(errs[i])
		lost := store.IsDamage(errs[i]) || errors.Is(errs[i], objstore.ErrNotFound)
		if errs[i] != nil && !lost {
			svc.cold = append(svc.cold, x)
		}
	}
}

// fetch passes the cache of objects by, because a start that is refused must not have written to the disk.
func (svc *KeyChecker) fetch(ctx context.Context, x *stretch) (messages []segment.Message, err error) {
	read := func(r *segment.Reader) (err error) {
		messages, err = x.next(r)
		return err
	}
	var o state.ObjectInfo
	svc.engine.LockedFor(engine.TaskKeyCheck, func() {
		if found := svc.state.Objects.Get(x.run.File); found != nil {
			o = found.ObjectInfo
		}
	})
	if !svc.store.Files.InBucket(x.run.File) {
		err = svc.store.ReadIfLocal(x.run.File, read)
	} else if o.Number != 0 && svc.engine.Bucket != nil {
		err = store.ReadAsObject(objectReader{ctx, svc.engine.Bucket, store.ObjectKey(&o)}, o.Bytes, &o, read)
	}
	return messages, err
}

// objectReader makes a request for each read.
type objectReader struct {
	ctx    context.Context
	bucket objstore.Store
	key    string
}

func (r objectReader) ReadAt(b []byte, at int64) (int, error) {
	data, err := r.bucket.GetRange(r.ctx, r.key, at, int64(len(b)))
	if err == nil && len(data) < len(b) {
		err = io.EOF
	}
	return copy(b, data), err
}
