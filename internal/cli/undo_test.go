package cli

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/api"
	"queend/client"
	"queend/internal/backup"
	"queend/internal/cli/exit"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
)

// undoBroker is a broker with a continuous backup, whose queue q is to be restored.
type undoBroker struct {
	*testBroker
	bucket, scratch string
	began           string // a time before all that the test does
}

func newUndoBroker(t *testing.T, cfg engine.Config, front api.Config) *undoBroker {
	t.Helper()
	t.Parallel()
	u := &undoBroker{bucket: t.TempDir(), scratch: t.TempDir(), began: time.Now().UTC().Format(time.RFC3339Nano)}
	cfg.Now = newClock()
	cfg.Objects.URL, cfg.Objects.Store, cfg.Objects.BackupSeconds = "file://"+u.bucket, objstore.NewDir(u.bucket), 1
	u.testBroker = newTestBrokerWith(t, cfg, front)
	u.awaitBucket(func(b backup.Status) bool { return b.Reaches != 0 })
	return u
}

// restoreVia runs queue restore against a URL, and returns all its output. Words with "=" are variables.
func (u *undoBroker) restoreVia(url string, want int, flags string) string {
	u.Helper()
	environ, args := []string{"TMPDIR=" + u.scratch}, []string{"queue", "restore", "q", "-url", url}
	for word := range strings.FieldsSeq(flags) {
		if strings.Contains(word, "=") {
			environ = append(environ, word)
		} else {
			args = append(args, word)
		}
	}
	code, out, notes := start(u.T, environ, args...)
	assert.Equal(u, code, want, out+notes)
	left, err := os.ReadDir(u.scratch)
	assert.Assert(u, err == nil && len(left) == 0, "the scratch directory has %v: %v", left, err)
	return out + notes
}

func (u *undoBroker) restore(want int, flags string) string {
	u.Helper()
	return u.restoreVia(u.url, want, flags)
}

// restoreAll undoes all that has happened to q.
func (u *undoBroker) restoreAll() string {
	u.Helper()
	return u.restore(exit.OK, "-yes -before "+u.began)
}

func (u *undoBroker) lastEntry(action string) string {
	return u.lines(u.do("audit -json -n 1 -action " + action))[0]["id"].(string)
}

func TestAPurgeIsUndoneOnceAndOnlyWithConsent(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q 1 2 3")
	body := json.RawMessage(`{"items":[{"queue":"q","payload":{"n": 9007199254740993}}]}`)
	_, err := u.client().Call(t.Context(), http.MethodPost, "/api/v1/push", nil, body)
	assert.NilError(t, err)
	u.do("pop q -group g -mode all -n 2 -ack")
	u.do("queue purge q -yes")
	u.do("push q 10")
	u.stdoutOf(exit.Empty, "pop", "q", "-group", "late", "-mode", "new")
	flags := "-audit " + u.lastEntry("queue.purge")

	u.contains(u.restore(exit.OK, flags+" -dry-run"), "would restore 4 messages", `"g" had not completed 2 messages`)
	u.contains(u.restore(exit.OK, flags+" -dry-run -json"), `"messages":4,"pending":{"g":2}`)
	u.contains(u.restore(exit.Usage, flags), "add -yes")
	u.stdoutOf(exit.Empty, "audit", "-action", "queue.restore")
	assert.Equal(t, u.drain("g"), "10")

	u.contains(u.restore(exit.OK, flags+" -yes"), "restored 4 messages", "keep their order")
	u.contains(u.do("export"), `"payload":{"n": 9007199254740993}`)
	assert.Equal(t, u.drain("g"), "3 map[n:9.007199254740992e+15]")
	assert.Equal(t, u.drain("late"), "")
	u.contains(u.do("audit -action queue.restore -json"), `"finished":false`, `"finished":true`)
	u.contains(u.restore(exit.OK, flags+" -yes"), "undone already")
	assert.Equal(t, u.drain("g"), "")
}

func TestOnlyWhatAPurgeHasRemovedComesBack(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q -partition a 1 2")
	u.do("push q -partition b 3")
	cut := time.Now().UTC().Format(time.RFC3339Nano)
	u.do("push q -partition a 4")
	u.do("queue purge q -yes -partition a -before " + cut)
	mistake := u.lastEntry("queue.purge")
	u.do("queue purge q -yes") // on purpose
	u.restore(exit.OK, "-yes -audit "+mistake)
	assert.Equal(t, u.drain("g"), "1 2")
}

func TestATimeLongBeforeADeletionRepeatsAndLosesNothing(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("queue configure q -create -yes retryLimit=7")
	u.deadLetter("broken")
	u.do("push q -partition p 2 3 4 5")
	u.do("pop q -group g -mode all -n 3 -ack")
	u.stdoutOf(exit.OK, "pop", "q", "-group", "f", "-mode", "all", "-ack", "-where", "partition = 'p'")
	u.do("group flow g -queue q -rate 1000")
	u.do("queue delete q -yes")
	u.do("push q -partition p 10")
	u.do("push q -partition other 11")
	u.stdoutOf(exit.Empty, "pop", "q", "-group", "g", "-mode", "new") // it misses those two

	u.contains(u.restoreAll(), "1 dead letter, 5 messages")
	assert.Equal(t, sortedWords(u.drain("g")), "10 11 4 5")
	assert.Equal(t, u.drain("f"), "10 2 3 4 5")
	u.contains(u.do("queue show q -json"), `"retryLimit":7`)
	u.contains(u.do("group flow g -queue q"), "1000")
	u.contains(u.do("dlq list q"), "broken")
}

func TestAGroupThatRegistersDuringARestoreMissesNothing(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.stdoutOf(exit.Empty, "pop", "q", "-group", "g", "-mode", "new")
	u.do("push q 1")
	u.do("queue delete q -yes")
	u.do("push q 10")
	racing := u.through(func(path string) bool {
		if path == "/api/v1/configure" {
			start(t, nil, "pop", "q", "-url", u.url, "-group", "g", "-mode", "new")
		}
		return true
	})
	u.restoreVia(racing.url, exit.OK, "-yes -before "+u.began)
	assert.Equal(t, u.drain("g"), "1 10")
}

func sortedWords(text string) string {
	return strings.Join(slices.Sorted(strings.FieldsSeq(text)), " ")
}

func TestSeveralMistakesAreUndoneInTheirOrder(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q 1 2")
	u.do("pop q -group g -mode all -ack")
	u.do("queue purge q -yes")
	u.do("push q 3 4")
	u.do("pop q -group g -ack")
	u.do("queue delete q -yes")
	u.contains(u.restore(exit.Failure, "-yes -audit "+u.lastEntry("queue.purge")), "came later")
	u.restoreAll()
	assert.Equal(t, u.drain("g"), "2 4")
}

func TestOnlyTheTimersThatAMistakeHasCancelledComeBack(t *testing.T) {
	for _, mistake := range []string{"purge", "delete"} {
		t.Run(mistake, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{})
			u.do("timer schedule q fired -delay 1h 1")
			u.do("timer schedule q lost -delay 1h 2")
			u.do("push q -delay 1h -id delayed 3")
			u.do("timer fire q fired -yes")
			assert.Equal(t, u.drain("g"), "1")
			u.do("queue " + mistake + " q -yes -timers")
			u.contains(u.restoreAll(), "2 timers")
			assert.Equal(t, len(u.lines(u.do("timer list q -json"))), 2)
			u.contains(u.do("job show q delayed"), "scheduled")
			u.do("timer fire q lost -yes")
			assert.Equal(t, u.drain("g"), "2")

			// These outlive the mistake, so it is no loss that they are gone.
			u.do("timer schedule q outlives -delay 1h 4")
			u.do("queue " + mistake + " q -yes")
			u.do("timer fire q outlives -yes")
			u.contains(u.restoreAll(), "0 timers")
			assert.Equal(t, len(u.lines(u.do("timer list q -json"))), 1)
			assert.Equal(t, u.drain("g"), "4")
		})
	}
}

func TestAJobKeepsItsResultAfterARestore(t *testing.T) {
	for _, mistake := range []string{"purge", "delete"} {
		t.Run(mistake, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{})
			u.do("queue configure q -create -yes delivery=parallel")
			u.do("push q -id j 1 2 3")
			u.ack(u.lines(u.do("pop q -group g -mode all -json"))[0], "answer")
			u.do("job cancel q j-2 -yes")
			u.do("queue " + mistake + " q -yes")
			u.restoreAll()
			u.contains(u.do("job show q j-1 -group g -json"), `"completed"`, `"answer"`)
			assert.Equal(t, u.drain("g"), "3")
		})
	}
}

// ack completes a popped message of the group g, with a result unless that is "".
func (u *undoBroker) ack(m map[string]any, result string) {
	u.Helper()
	body := map[string]any{
		"transactionId": m["transactionId"], "partitionId": m["partitionId"], "leaseId": m["leaseId"],
		"consumerGroup": "g", "status": "completed",
	}
	if result != "" {
		body["result"] = result
	}
	var out []struct{ Success bool }
	assert.NilError(u, u.client().Post(u.Context(), "/api/v1/ack", body, &out))
	assert.Assert(u, out[0].Success)
}

func TestALeaseThatOutlastsAPurgeCountsOnlyIfItIsAcked(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q -partition acked 1")
	u.do("push q -partition released 2")
	cut := time.Now().UTC().Format(time.RFC3339Nano)
	u.do("push q -partition acked 3")
	u.do("push q -partition released 4")
	acked := u.lines(u.do("pop q -group g -mode all -partition acked -n 2 -json"))
	released := u.lines(u.do("pop q -group g -partition released -n 2 -json"))
	u.do("queue purge q -yes -before " + cut)
	u.ack(acked[1], "")
	u.do(fmt.Sprint("release ", released[0]["leaseId"]))
	assert.Equal(t, u.drain("g"), "4")
	u.restoreAll()
	assert.Equal(t, u.drain("g"), "2")
}

func TestAnAckThatComesWithANackAfterAPurgeCounts(t *testing.T) {
	for failed, want := range map[int]string{1: "3 2", 2: "3"} {
		t.Run(want, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{})
			u.do("push q 1 2")
			cut := time.Now().UTC().Format(time.RFC3339Nano)
			u.do("push q 3")
			held := u.lines(u.do("pop q -group g -mode all -n 3 -json"))
			u.do("queue purge q -yes -before " + cut)
			var items []map[string]any
			for _, m := range held[:failed+1] {
				items = append(items, map[string]any{
					"transactionId": m["transactionId"], "partitionId": m["partitionId"], "leaseId": m["leaseId"],
					"status": "completed",
				})
			}
			items[failed]["status"] = "failed"
			body := map[string]any{"consumerGroup": "g", "acknowledgments": items}
			assert.NilError(t, u.client().Post(u.Context(), "/api/v1/ack/batch", body, new(any)))
			u.restoreAll()
			assert.Equal(t, u.drain("g"), want)
		})
	}
}

func TestARestoreCanBeRepeatedAfterEachOfItsRequests(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("queue configure q -create -yes maxMessages=100")
	u.do("push q 1 2 3")
	u.do("pop q -group g -mode all -ack")
	u.do("timer schedule q later -delay 1h 4")
	u.do("queue delete q -yes -timers")
	u.do("push q 10")
	got := ""
	for allowed := int64(1); !strings.Contains(u.do("audit -json"), `"finished":true`); allowed++ {
		var writes atomic.Int64
		cut := u.throughOr(http.StatusBadGateway, func(r *http.Request) bool {
			return r.Method == http.MethodGet || writes.Add(1) <= allowed
		})
		code, _, _ := start(t, []string{"TMPDIR=" + u.scratch},
			"queue", "restore", "q", "-yes", "-before", u.began, "-url", cut.url)
		assert.Equal(t, code == exit.OK, writes.Load() <= allowed)
		got += " " + u.drain("g")
	}
	assert.Equal(t, strings.Join(strings.Fields(got), " "), "10 2 3")
	u.contains(u.do("queue show q -json"), `"maxMessages":100`)
	assert.Equal(t, len(u.lines(u.do("timer list q -json"))), 1)
}

func TestAMissingKeyStopsARestoreBeforeAnyChange(t *testing.T) {
	key := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("07", 32)
	for _, line := range []string{"push q 1", "timer schedule q later -delay 1h 1"} {
		t.Run(line, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{EncryptionKey: slices.Repeat([]byte{7}, 32)}, api.Config{})
			u.do("queue configure q -create -yes encryptionEnabled=true")
			u.do(line)
			u.do("queue delete q -yes -timers")
			flags := "-yes -before " + u.began + " "
			u.contains(u.restore(exit.Failure, flags), "nothing was changed", "QUEEN_ENCRYPTION_KEY")
			u.contains(u.restore(exit.Failure, flags+strings.ReplaceAll(key, "7", "8")), "lacks its key")
			u.stdoutOf(exit.Failure, "queue", "show", "q")
			u.restore(exit.OK, flags+key)
			u.contains(u.do("export"), `"encryptionEnabled":true`, `"payload":1`)
		})
	}
}

func TestOffloadedMessagesAreRestoredWithoutWritingToTheBucket(t *testing.T) {
	u := newUndoBroker(t, engine.Config{SealAgeSeconds: 1}, api.Config{})
	u.do("queue configure q -create -yes offloadAfterSeconds=1 dedupWindowSeconds=1")
	var lines strings.Builder
	for range 800 {
		for range 160 {
			lines.WriteString(rand.Text())
		}
		lines.WriteString("\n")
	}
	u.stdoutWithInput(exit.OK, lines.String(), "push", "-text", "q")
	u.awaitBucket(func(backup.Status) bool { return u.broker.Offloader.Status().ColdBytes > 1<<20 })
	u.do("queue delete q -yes")
	u.contains(u.restoreAll(), "800 messages")
	export := u.do("export")
	for line := range strings.FieldsSeq(lines.String()) {
		assert.Assert(t, strings.Contains(export, line))
	}
	timeline := u.broker.Shipper.Status().Timeline.String()
	assert.NilError(t, filepath.WalkDir(u.bucket, func(path string, d fs.DirEntry, err error) error {
		foreign := strings.Contains(path, "users") || !strings.Contains(path, timeline)
		uploading := strings.HasPrefix(filepath.Base(path), ".upload-") // the running broker has yet to name it
		assert.Check(t, err != nil || d.IsDir() || uploading || !foreign, path)
		return nil
	}))
}

func TestAMistakeIsUndoneAfterTheBrokerWasRestored(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q 1")
	u.do("queue purge q -yes")
	u.awaitBucket(func(b backup.Status) bool { return b.Lag == 0 })
	cfg := engine.Config{Dir: filepath.Join(t.TempDir(), "data"), Now: newClock()}
	cfg.Objects.URL, cfg.Objects.Store, cfg.Objects.BackupSeconds = "file://"+u.bucket, objstore.NewDir(u.bucket), 1
	u.stdoutOf(exit.OK, "restore", cfg.Objects.URL, cfg.Dir)
	u.testBroker = newTestBrokerWith(t, cfg, api.Config{})
	u.awaitBucket(func(b backup.Status) bool { return b.Reaches != 0 })
	u.restoreAll()
	assert.Equal(t, u.drain("g"), "1")
}

func TestTheQueueOfATenantIsRestored(t *testing.T) {
	const tenant = " -tenant 11111111-1111-1111-1111-111111111111"
	u := newUndoBroker(t, engine.Config{}, api.Config{Tenancy: true})
	u.do("push q 1")
	u.do("push q 2" + tenant)
	u.do("queue purge q -yes" + tenant)
	u.restore(exit.OK, "-yes -before "+u.began+tenant)
	u.contains(u.do("export"+tenant), `"payload":2`)
	assert.Equal(t, u.drain("g"), "1")
}

func TestARestoreSaysWhyItCannotBegin(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	f := func(code int, flags, want string) { t.Helper(); u.contains(u.restore(code, "-yes "+flags), want) }
	f(exit.Usage, "", "either -before or -audit")
	f(exit.Usage, "-before 1h -audit 1", "either -before or -audit")
	f(exit.Usage, "-audit 0", "-audit")
	f(exit.Failure, "-before 1h", "no purge or deletion")
	f(exit.Failure, "-before 1h", "queend restore -to")
	u.do("push q 1")
	u.do("queue purge q -yes")
	f(exit.Failure, "-before 2999-01-01", "queend restore -to")
	f(exit.Failure, "-audit 9", "audit entry 9 is no purge or deletion")
	f(exit.Failure, "-before 2999-01-01", "the last is the purge at")

	abandoned := filepath.Join(u.scratch, "queend-scratch-1")
	assert.NilError(t, os.MkdirAll(filepath.Join(abandoned, "data"), 0o700))
	f(exit.OK, "-before 1h -dry-run", "1 message")

	assert.NilError(t, os.MkdirAll(filepath.Join(abandoned, "data"), 0o700))
	environ := []string{"TMPDIR=" + u.scratch, "QUEEN_OBJECT_URL=file://" + u.bucket}
	code, _, notes := start(t, environ, "bucket", "drill")
	_, err := os.Stat(abandoned)
	assert.Assert(t, code == exit.OK && os.IsNotExist(err), "a drill has left what a kill had left: %s", notes)

	logs, err := filepath.Glob(filepath.Join(u.bucket, "*", "log", "*"))
	assert.NilError(t, err)
	fileWith(t, logs[len(logs)-1], "damaged")
	f(exit.Damaged, "-before 1h", "nothing was changed")

	plain := newTestBroker(t)
	plain.do("push q 1")
	plain.do("queue purge q -yes")
	u.contains(u.restoreVia(plain.url, exit.Failure, "-yes -before 1h"), "no continuous backup")
}

func TestARestoreWaitsForALeaseThatOutlastsThePurge(t *testing.T) {
	for end, want := range map[string]string{"ack": "", "expiry": "2 1"} {
		t.Run(end, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{})
			u.do("push q 1")
			cut := time.Now().UTC().Format(time.RFC3339Nano)
			u.do("push q 2")
			lease := map[string]string{"ack": "1h", "expiry": "3s"}[end]
			held := u.lines(u.do("pop q -group g -mode all -n 2 -json -lease " + lease))
			u.do("queue purge q -yes -before " + cut)
			u.contains(u.restore(exit.OK, "-dry-run -before 1h"), "would restore 1 message")
			u.awaitBucket(func(b backup.Status) bool { return b.Lag == 0 })
			var once sync.Once
			var polls atomic.Int64
			late := u.through(func(path string) bool {
				// By either request the command has read the log.
				asksAgain := strings.HasSuffix(path, "/bucket") && polls.Add(1) > 2
				readLog := asksAgain || path == "/internal/import/restore"
				if readLog && end == "ack" {
					once.Do(func() { u.ack(held[1], "") })
				}
				return true
			})
			u.restoreVia(late.url, exit.OK, "-yes -before "+u.began)
			assert.Equal(t, u.drain("g"), want)
		})
	}
}

func TestAnErasureOrADeletionStopsARunningRestore(t *testing.T) {
	const erase = "queue purge q -partition p -erase -yes"
	f := func(change, at, says, want string) {
		t.Run(change+at, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{})
			u.do("push q -partition p 1")
			u.do("push q -partition other 2")
			u.do("queue purge q -yes")
			var once sync.Once
			racing := u.through(func(path string) bool {
				if strings.HasSuffix(path, at) {
					once.Do(func() { u.do(change) })
				}
				return true
			})
			out := u.restoreVia(racing.url, exit.Failure, "-yes -before "+u.began)
			u.contains(out, "while this command ran", says)
			if strings.Contains(out, "repeat that erasure") {
				u.do(erase)
			}
			u.restoreAll()
			assert.Equal(t, sortedWords(u.drain("g")), want)
		})
	}
	f(erase, "/bucket", "nothing was changed", "2")
	f(erase, "/import/messages", "repeat that erasure", "2")
	f("queue delete q -yes", "/bucket", "nothing was changed", "1 2")
}

// popNew registers the group g in the mode "new", as the next pop of a worker does after a deletion.
func (u *undoBroker) popNew() { u.stdoutOf(exit.Empty, "pop", "q", "-group", "g", "-mode", "new") }

// restoreUntil runs a restore that fails at the nth request whose path has a suffix.
func (u *undoBroker) restoreUntil(suffix string, n int64) {
	u.Helper()
	var seen atomic.Int64
	cut := u.through(func(path string) bool { return !strings.HasSuffix(path, suffix) || seen.Add(1) < n })
	u.restoreVia(cut.url, exit.Failure, "-yes -before "+u.began)
}

func TestAMistakeAfterAnInterruptedRestoreRepeatsNothing(t *testing.T) {
	for _, mistakes := range []string{
		"delete delete", "delete purge", "purge delete", "purge purge", "delete purge delete", "delete delete delete",
	} {
		t.Run(mistakes, func(t *testing.T) {
			u, steps := newUndoBroker(t, engine.Config{}, api.Config{}), strings.Fields(mistakes)
			u.do("queue configure q -create -yes dedupWindowSeconds=0")
			u.popNew()
			u.do("push q -id m 1 2 3")
			u.do("push q -id m-1 4") // the import sends a batch before an id that it has seen
			u.do("queue " + steps[0] + " q -yes")
			u.restoreUntil("/import/messages", 3) // the first is a probe
			assert.Equal(t, fmt.Sprint(u.lines(u.do("pop q -group g -n 1 -ack -json"))[0]["data"]), "1")
			for _, step := range steps[1:] {
				u.do("push q 10")
				u.do("queue " + step + " q -yes")
			}
			u.restoreUntil("/import/restore", int64(len(steps)+2)) // one mistake is then undone
			u.restoreAll()
			got := slices.DeleteFunc(strings.Fields(u.drain("g")), func(s string) bool { return s == "10" })
			assert.DeepEqual(t, got, []string{"2", "3", "4"})
		})
	}
}

func TestTwoRestoresAtOnceStoreEachMessageOnce(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q " + strings.Repeat("1 ", 1001))
	u.do("queue purge q -yes")
	var requests atomic.Int64
	racing := u.through(func(path string) bool {
		if path == "/internal/import/messages" && requests.Add(1) == 3 { // the second batch
			start(t, []string{"TMPDIR=" + t.TempDir()}, "queue", "restore", "q", "-url", u.url, "-yes", "-before", "1h")
		}
		return true
	})
	u.restoreVia(racing.url, exit.OK, "-yes -before "+u.began)
	assert.Equal(t, len(strings.Fields(u.drain("g"))), 1001)
}

func TestAnIdThatWasUsedAgainCostsNoMessage(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("queue configure q -create -yes dedupWindowSeconds=1")
	u.do("push q -id reused 1")
	time.Sleep(time.Second) // the window passes
	u.do("queue delete q -yes")
	u.do("queue configure q -create -yes dedupWindowSeconds=999")
	u.do("push q -id reused 2")
	u.restoreAll()
	assert.Equal(t, u.drain("g"), "2 1")
}

func TestAGroupMissesNothingBetweenTwoMistakes(t *testing.T) {
	for _, second := range []string{"delete", "purge"} {
		for _, comesBack := range []string{"between", "seeking", "after", "one by one"} {
			t.Run(second+" "+comesBack, func(t *testing.T) {
				u, want := newUndoBroker(t, engine.Config{}, api.Config{}), "1 2 3"
				u.popNew()
				u.do("push q 1")
				u.do("queue delete q -yes")
				first := "-audit " + u.lastEntry("queue.delete")
				u.do("push q 2")
				if comesBack != "after" {
					u.popNew()
				}
				if comesBack == "seeking" {
					u.do("group seek g q -to beginning -yes")
					assert.Equal(t, u.drain("g"), "2")
					want = "1 3"
				}
				u.do("queue " + second + " q -yes")
				u.popNew()
				u.do("push q 3")
				if comesBack == "one by one" {
					u.contains(u.restore(exit.OK, "-dry-run -audit "+u.lastEntry("queue."+second)), "a mistake too")
					u.restore(map[string]int{"delete": exit.Failure, "purge": exit.OK}[second], "-yes "+first)
				}
				u.restoreAll()
				assert.Equal(t, sortedWords(u.drain("g")), want)
			})
		}
	}
}

func TestWhatAGroupHadMissedIsRestoredOnce(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.popNew()
	u.do("queue delete q -yes")
	u.do("push q 1 2")
	u.popNew()
	u.restoreUntil("/import/restore", 2)
	u.do("pop q -group g -n 1 -ack")
	u.do("queue delete q -yes")
	u.restoreAll()
	assert.Equal(t, u.drain("g"), "2")
}

func TestAMistakeThroughTheSQSAPIIsUndone(t *testing.T) {
	for _, action := range []string{"PurgeQueue", "DeleteQueue"} {
		t.Run(action, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{}, api.Config{SQS: api.SQS{Enabled: true}})
			u.do("push q 1")
			u.do("push q -delay 1h 2")
			body := strings.NewReader(`{"QueueUrl":"` + u.url + `/000000000000/q"}`)
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, u.url, body)
			assert.NilError(t, err)
			req.Header.Set("Content-Type", "application/x-amz-json-1.0")
			req.Header.Set("X-Amz-Target", "AmazonSQS."+action)
			res, err := http.DefaultClient.Do(req)
			assert.NilError(t, err)
			assert.NilError(t, res.Body.Close())
			assert.Equal(t, res.StatusCode, http.StatusOK)
			u.contains(u.restoreAll(), "1 message and 1 timer")
			assert.Equal(t, u.drain("g"), "1")
		})
	}
}

func TestManySmallPartitionsAreRestoredWithFewRequests(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.popNew()
	items := make([]client.Item, 900)
	for i := range items {
		items[i] = client.Item{Queue: "q", Partition: fmt.Sprint(i % 300), Payload: json.RawMessage(fmt.Sprint(i))}
	}
	_, err := u.client().Push(t.Context(), items)
	assert.NilError(t, err)
	u.do("queue delete q -yes")
	u.do("push q -partition 7 900")
	u.popNew()
	var requests atomic.Int64
	counting := u.through(func(string) bool { return requests.Add(1) < 100 })
	u.restoreVia(counting.url, exit.OK, "-yes -before "+u.began)
	got := strings.Fields(sortedWords(u.drain("g")))
	assert.Equal(t, len(got), 901)
	assert.Equal(t, len(slices.Compact(got)), 901)
}

func TestALateRepetitionLeavesOutTheCopiesThatRetentionHasRemoved(t *testing.T) {
	for _, mistake := range []string{"purge", "delete"} {
		t.Run(mistake, func(t *testing.T) {
			u := newUndoBroker(t, engine.Config{TxnWindowSeconds: 1, RetentionMS: 100}, api.Config{})
			u.popNew()
			u.do("push q -id m 1 2 3")
			u.do("queue configure q -yes dedupWindowSeconds=0")
			u.do("push q -id m-1 4")
			u.do("queue " + mistake + " q -yes")
			u.restoreUntil("/import/messages", 3)
			u.do("queue configure q -yes retentionEnabled=true completedRetentionSeconds=1 partitionIdleSeconds=1")
			assert.Equal(t, u.drain("g"), "1 2 3")
			u.awaitBucket(func(backup.Status) bool { // the partition goes, and with it the ids
				q, err := u.client().Queue(t.Context(), "q")
				return err == nil && len(q.Partitions) == 0
			})
			u.restoreAll()
			assert.Equal(t, u.drain("g"), "4")
		})
	}
}

func TestAnAbandonedRestoreThatTheBackupNoLongerReachesBlocksNoLaterOne(t *testing.T) {
	u := newUndoBroker(t, engine.Config{}, api.Config{})
	u.do("push q 1")
	u.do("queue purge q -yes")
	u.restoreUntil("/import/messages", 2)
	u.do("push other 1")
	u.do("queue purge other -erase -yes") // which causes a base
	var bases []string
	u.awaitBucket(func(backup.Status) bool {
		var err error
		bases, err = filepath.Glob(filepath.Join(u.bucket, "*", "base", "[0-9]*"))
		return err == nil && len(bases) > 1
	})
	assert.NilError(t, os.Remove(bases[0])) // as when it expires
	u.do("push q 2")
	u.do("queue purge q -yes")
	u.contains(u.restore(exit.OK, "-yes -audit "+u.lastEntry("queue.purge")), "does not reach back")
	assert.Equal(t, u.drain("g"), "2")
}
