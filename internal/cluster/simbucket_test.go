package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"queend"
	"queend/internal/backup/timeline"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

// simBucket is the bucket that all members share, and what the checks remember of it.
type simBucket struct {
	*faultystore.Store

	faultRate  float64 // of a call, while the network is rough
	refused    string  // a call that always fails, such as "Write log"
	downUntil  time.Duration
	eager      bool              // every queue is offloaded at once
	chunkFault faultystore.Fault // of every read of an object for a request
	late       int               // writes that have failed and will still arrive

	// A script's functions run in the caller's task, before and after the effect of each call, such as "Write log".
	before, after func(p *simProcess, call string)

	records map[queend.LSN]simRecord  // the committed ones
	bases   []timeline.Base           // all that have ever arrived
	ends    map[queend.LSN]queend.LSN // the last record that has arrived, by the Since of its period
	gapAt   queend.LSN                // the last committed record at the last gap, until a later period begins
	objects map[string]*simObject     // by their keys
}

type simRecord struct {
	timestamp int64
	term      uint64
}

const simBackupDays = 1

func newSimBucket(store *faultystore.Store) *simBucket {
	return &simBucket{Store: store, records: map[queend.LSN]simRecord{}, ends: map[queend.LSN]queend.LSN{}, objects: map[string]*simObject{}}
}

// useBucket restarts all members with a bucket.
func (s *sim) useBucket() {
	s.bucket = newSimBucket(faultystore.New())
	for _, m := range s.members {
		if m.stop(); s.scripted {
			m.rate = 1 // or each day would end with a step of the clock
		}
	}
	s.heal()
	s.awaitAgreement()
}

func (p *simProcess) objectConfig() engine.ObjectConfig {
	if p.sim.bucket == nil || p.noURL {
		return engine.ObjectConfig{}
	}
	return simObjectConfig(&simBucketClient{process: p})
}

// simObjectConfig has a cache of one chunk, so that most reads of objects reach the bucket.
func simObjectConfig(bucket objstore.Store) engine.ObjectConfig {
	return engine.ObjectConfig{Store: bucket, URL: "s3://sim", BackupSeconds: 1, BackupDays: simBackupDays, CacheBytes: 1 << 20}
}

// noteRecords remembers the records that a member is the first to find committed.
func (p *simProcess) noteRecords() {
	s, log := p.sim, p.core.disk.log
	if s.bucket == nil {
		return
	}
	err := newStream(log, nil).Read(max(s.causes.lsn, log.Base().LSN), log.LSNAt(p.core.applied), func(lsn queend.LSN, rec []byte) error {
		timestamp, err := state.DecodeRecord(rec, p.checkRetirement)
		s.bucket.records[lsn] = simRecord{timestamp, p.core.termAt(log.IndexThrough(lsn-1) + 1)}
		return err
	})
	s.checkNoError(err, "reading the committed records")
}

// simBucketClient is the objstore.Store of one process.
type simBucketClient struct{ process *simProcess }

func (c *simBucketClient) Put(ctx context.Context, key string, data []byte) error {
	return c.call(faultystore.Put, key, func() error { return c.write(ctx, key, data, c.process.sim.bucket.Put) })
}

func (c *simBucketClient) Create(ctx context.Context, key string, data []byte) error {
	return c.call(faultystore.Create, key, func() error { return c.write(ctx, key, data, c.process.sim.bucket.Create) })
}

func (c *simBucketClient) Copy(_ context.Context, from, _ string) error {
	c.process.sim.check(false, "%v has copied %s, which only a restore does", c.process, from)
	return faultystore.ErrInjected
}

func (c *simBucketClient) Delete(ctx context.Context, key string) error {
	if simFolder(key) == "cold" {
		c.process.checkDeletion(key)
	}
	return c.call(faultystore.Delete, key, func() error { return c.process.sim.bucket.Delete(context.WithoutCancel(ctx), key) })
}

func (c *simBucketClient) GetRange(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	cold := simFolder(key) == "cold"
	if cold && simCaller("(*fetcher).begin") != "" {
		return c.readChunk(ctx, key, offset, length)
	}
	err = c.call(faultystore.GetRange, key, func() (err error) {
		data, err = c.process.sim.bucket.GetRange(ctx, key, offset, length)
		return err
	})
	if cold && err != nil {
		c.process.seen.coldFailures++
	} else if cold && offset > 0 && simCaller("rewriteIfDue") != "" {
		c.process.sim.reach(simRewrites)
	}
	return data, err
}

func (c *simBucketClient) List(ctx context.Context, folder, after string, visit func(objstore.Entry) error) error {
	var entries []objstore.Entry
	err := c.call(faultystore.List, folder, func() error {
		return c.process.sim.bucket.List(ctx, folder, after, func(e objstore.Entry) error {
			entries = append(entries, e)
			return nil
		})
	})
	for _, e := range entries {
		if err := visit(e); err != nil {
			return err
		}
	}
	return err
}

// call lets time pass around the effect of a call, in which the process may be paused, deposed or killed.
func (c *simBucketClient) call(op faultystore.Op, key string, effect func() error) error {
	p := c.process
	s, b := p.sim, p.sim.bucket
	name := strings.NewReplacer("Put", "Write", "Create", "Write").Replace(string(op)) + " " + simFolder(key)
	pass := func(hook func(*simProcess, string)) {
		if hook != nil && !p.dead {
			hook(p, name)
		}
		if !p.dead {
			s.sleep(s.between(time.Microsecond, 10*time.Millisecond))
		}
	}
	if pass(b.before); p.dead {
		return faultystore.ErrInjected
	}
	fault := faultystore.None
	if s.network.rough && s.chance(b.faultRate) {
		fault = p.limitFlips(key, c.strike(op, key, effect))
	}
	if s.now < b.downUntil || p.cutFromBucket || name == b.refused {
		fault = faultystore.FailBefore
	}
	p.noteCall(op, key, fault == faultystore.FlipBit)
	b.SetHook(func(context.Context, faultystore.Call) faultystore.Fault {
		b.SetHook(nil)
		return fault
	})
	err := effect()
	b.SetHook(nil)
	s.trace("%v calls the bucket: %s: %t", p, name, err == nil)
	pass(b.after)
	return err
}

// noteCall remembers the wrong bits that may explain a gap or a failed probe.
func (p *simProcess) noteCall(op faultystore.Op, key string, flipped bool) {
	seen, folder := &p.seen, simFolder(key)
	seen.round.probeMisled = folder == "probe" && (flipped || seen.round.probeMisled)
	if op != faultystore.GetRange || !slices.Contains([]string{"log", "base", "OWNER"}, folder) {
		return
	}
	// A finding about a manifest does not name it, and follows its read at once.
	// One about the OWNER follows a further read.
	isSuperseded := func(old string) bool {
		bothManifests := folder == "base" && simFolder(old) == "base"
		isReadAgain := old == key && folder != "OWNER"
		return isReadAgain || bothManifests
	}
	seen.round.misreadTwice = slices.DeleteFunc(seen.round.misreadTwice, isSuperseded)
	if flipped && seen.misread == key {
		seen.round.misreadTwice = append(seen.round.misreadTwice, key)
	}
	seen.misread = ""
	if flipped {
		seen.misread = key
	}
}

// simFolder returns "log", "base", "file", "cold", "users" or "probe" for a key or a folder, and "OWNER" for that object.
// It returns "" for the top of the bucket.
func simFolder(key string) string {
	if key == "" {
		return ""
	}
	if strings.HasPrefix(key, "probe/") {
		return "probe"
	}
	return strings.Split(key, "/")[1]
}

// strike chooses what goes wrong with a call.
func (c *simBucketClient) strike(op faultystore.Op, key string, effect func() error) faultystore.Fault {
	p := c.process
	s, b := p.sim, p.sim.bucket
	switch n, reads := s.random.IntN(10), op == faultystore.GetRange || op == faultystore.List; {
	case n == 0:
		s.reach("bucket: outages")
		b.downUntil = s.now + s.outage()
	case n == 1:
		s.reach("bucket: kills between two calls")
		p.after(0, func() {
			p.kill()
			s.after(s.between(0, 2*time.Second), p.simMember.start)
		})
	case n == 2:
		s.reach("bucket: slow calls")
		s.sleep(s.outage())
	case n == 3:
		s.reach("bucket: cut bodies")
		return faultystore.CutBody
	case n == 4:
		s.reach("bucket: failed calls")
		return faultystore.FailBefore
	case op == faultystore.GetRange:
		s.reach("bucket: flipped bits")
		return faultystore.FlipBit
	case n < 7 || reads:
		s.reach("bucket: lost responses")
		return faultystore.FailAfter
	default:
		b.late++
		term := p.core.term
		s.after(s.outage(), func() {
			if leader := s.leader(); leader != nil && leader.process.core.term > term {
				s.reach("bucket: writes that arrived after an election")
			}
			s.trace("a late write of %v arrives: %t", p, effect() == nil)
			if op == faultystore.Delete && simFolder(key) == "probe" {
				p.seen.round.probeMisled = true
			}
			b.late--
		})
		return faultystore.FailBefore
	}
	return faultystore.None
}

// write stores an object, and checks it if it is new.
func (c *simBucketClient) write(ctx context.Context, key string, data []byte, store func(context.Context, string, []byte) error) error {
	p := c.process
	old := p.sim.bucket.Object(key)
	err := store(context.WithoutCancel(ctx), key, data) // it may arrive after the end of its broker
	if now := p.sim.bucket.Object(key); old != nil {
		p.sim.check(bytes.Equal(old, now), "OS7: %v has overwritten %s", p, key)
	} else if now != nil {
		p.checkObject(key)
	}
	return err
}

// checkObject checks that a log object has only committed records (OS8), and that a manifest follows the log.
func (p *simProcess) checkObject(key string) {
	s, b := p.sim, p.sim.bucket
	folder := simFolder(key)
	if folder != "log" && folder != "base" {
		return
	}
	id, idErr := queend.ParseID(strings.Split(key, "/")[0])
	number, err := strconv.ParseUint(path.Base(key), 10, 64)
	s.check(idErr == nil && err == nil, "%v has written the key %s", p, key)
	t := timeline.Timeline{Store: b, ID: id}
	if folder == "base" {
		base, err := t.ReadBase(context.Background(), number)
		s.checkNoError(err, "reading a manifest")
		s.check(base.LSN <= b.ends[base.Since], "OS12: %v has completed a base before the log through record %d", p, base.LSN)
		b.bases = append(b.bases, base)
		s.reach("bucket: bases")
		return
	}
	h, err := t.ReadHeader(context.Background(), queend.LSN(number))
	s.checkNoError(err, "reading a log object")
	s.check(h.Last <= s.causes.lsn, "OS8: %v has shipped record %d before it is committed", p, h.Last)
	if b.ends[h.Since] = max(b.ends[h.Since], h.Last); h.Since > b.gapAt {
		b.gapAt = 0
	}
}

// checkGap is called when a leader reports a gap. No disk in a simulation holds so much unshipped log that it must
// be dropped (OS11).
func (p *simProcess) checkGap(text string) {
	s, b := p.sim, p.sim.bucket
	switch {
	case p.core.disk.log.Base().LSN <= p.snapshotLSN:
		s.reach("bucket: gaps after a snapshot")
	case p.wasMisled(text):
		s.reach("bucket: gaps after two wrong reads")
	case b.gapAt != 0:
		s.reach("bucket: gaps that the next leader repeats")
	default:
		s.check(false, "OS11: %v has no cause for this: %s", p, text)
	}
	b.gapAt = s.causes.lsn
}

// wasMisled reports whether a text calls an object damaged that the process has just misread twice in a row.
func (p *simProcess) wasMisled(text string) bool {
	return slices.ContainsFunc(p.seen.round.misreadTwice, func(key string) bool {
		finding := map[string]string{
			"log":   "with record " + strings.TrimLeft(path.Base(key), "0") + " is damaged",
			"base":  "the manifest of the newest base",
			"OWNER": "has lost the OWNER",
		}[simFolder(key)]
		isReadError := strings.Contains(text, key) && strings.Contains(text, timeline.ErrDamaged.Error())
		isLastLog := simFolder(key) == "log" && key == p.seen.misread
		hidesEnd := isLastLog && strings.Contains(text, "has lost the end of the log")
		isNamed := isReadError || hidesEnd || strings.Contains(text, finding)
		return isNamed && p.sim.bucket.Object(key) != nil
	})
}

// simBackupRound is what has happened in the present round of a process's background work that may fail its backup.
type simBackupRound struct {
	periods     int  // of the log in the bucket, when the round began
	diskFull    bool // at one of its checks
	probeMisled bool // by a wrong bit or a late deletion; a probe that has passed all the same clears it
	probeError  error

	misreadTwice []string // the objects whose last two reads had a wrong bit
}

func (p *simProcess) beginBackupRound() {
	if b := p.sim.bucket; b != nil {
		p.seen.round = simBackupRound{periods: len(b.ends)}
	}
}

// explainsBackupFailure reports whether the simulation has caused an error of the backup. A fork has no such cause.
func (p *simProcess) explainsBackupFailure(err error) bool {
	b, round := p.sim.bucket, p.seen.round
	switch {
	case b == nil:
		return false
	case p.explainsOffloadFailure(err), p.wasMisled(err.Error()):
		return true
	case strings.Contains(err.Error(), "the log was interrupted while the base was uploaded"):
		return len(b.ends) > round.periods
	case strings.Contains(err.Error(), "the base has let go of files"):
		return round.diskFull
	}
	if round.probeMisled { // offloading may repeat the probe before the round returns this error
		p.seen.round.probeError = cmp.Or(round.probeError, err)
	}
	return errors.Is(err, faultystore.ErrInjected) || round.probeMisled || errors.Is(err, round.probeError)
}
