package broker

import (
	"strings"
	"testing"

	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
)

// skipToDeadLetters skips the next message of the default group in p.
func (r *rig) skipToDeadLetters() {
	r.Helper()
	_, err := r.b.Admin.Skip(r.Context(),
		admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "p", DeadLetter: true})
	r.must(err)
}

// wantLastErrors checks the dead letters as id:error:last error, the oldest first.
func (r *rig) wantLastErrors(want ...string) {
	r.Helper()
	var got []string
	for _, l := range r.page().Letters {
		got = append([]string{string(l.TxnID) + ":" + l.Error + ":" + l.LastError}, got...)
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		r.Fatalf("dead letters %q, want %q", got, want)
	}
}

func TestA5_ADeadLetterKeepsTheLastErrorWhateverFilesIt(t *testing.T) {
	for want, file := range map[string]func(r *rig){
		"a:skipped by an operator:declined": (*rig).skipToDeadLetters,
		"a:delivery limit reached:declined": func(r *rig) { r.pop(1); r.pass(state.Hour); r.pop(1).want("") },
		"a:Retries exhausted:declined":      func(r *rig) { r.pop(1).ack("a=dlq") },
		"a:newer:":                          func(r *rig) { r.pop(1).ack("a=dlq:newer") },
	} {
		t.Run(want, func(t *testing.T) {
			r := newRig(t)
			r.options(func(o *state.Options) { o.MaxDeliveries = 1 })
			r.push("a")
			r.pop(1).ack("a=failed:first")
			r.pop(1).ack("a=retry:declined")
			r.pop(1).ack("a=failed")
			r.reopen()
			file(r)
			r.reopen()
			r.wantLastErrors(want)
			found := r.page(func(q *deadletter.DeadLetterQuery) { q.ErrorContains = "declined" }).Total
			if (found == 1) != strings.HasSuffix(want, "declined") {
				t.Errorf("the filter finds %d dead letters", found)
			}
		})
	}
}

func TestA5_EachMessageOfABatchKeepsItsOwnError(t *testing.T) {
	r := newRig(t)
	r.push("a", "b", "c", "d", "e")
	r.pop(5).ack("a=failed:down b=failed:down c=failed:down e=failed:bad")
	r.pop(1).ack("a=failed:timeout")
	for range 5 {
		r.skipToDeadLetters()
	}
	const skipped = ":skipped by an operator:"
	r.wantLastErrors("a"+skipped+"timeout", "b"+skipped+"down", "c"+skipped+"down", "d"+skipped, "e"+skipped+"bad")
}

func TestA5_ACursorKeepsOnlyAFewShortErrorsAndOnlyWhileTheyMatter(t *testing.T) {
	r := newRig(t)
	ids, call := series("m", 20), ""
	r.push(ids...)
	for _, id := range ids {
		call += id + "=retry:" + id + strings.Repeat("é", 5000) + " "
	}
	r.pop(20).ack(call)
	cursor := func() *state.Cursor { return r.part("p").Cursors.Find(r.part("p").Queue.Groups[state.QueueMode].ID) }
	if n := len(cursor().Inflight.Errors.List); n != state.MaxWorkerErrors {
		t.Errorf("%d errors are kept", n)
	}
	r.skipToDeadLetters()
	r.wantLastErrors("m0:skipped by an operator:m0" + strings.Repeat("é", 255) + "…")
	r.pop(20).ack("m19=completed")
	if f := cursor().Inflight; f != nil {
		t.Errorf("%+v", f)
	}
}

func TestA5_TheLastErrorOfAnEncryptedMessageIsEncrypted(t *testing.T) {
	for _, stillEncrypts := range []bool{true, false} {
		r := encryptedRig(t)
		r.push("a")
		r.options(func(o *state.Options) { o.EncryptionEnabled = stillEncrypts })
		r.pop(1).ack("a=failed:sesame")
		r.reopen()
		if f := r.standings(inspect.GroupPartitionsQuery{})[0].Failure; f.Text != "sesame" {
			t.Errorf("%+v", f)
		}
		r.skipToDeadLetters()
		r.wantLastErrors("a:skipped by an operator:sesame")
		r.close()
		if strings.Contains(r.dumpAll(), "sesame") {
			t.Error("the error is stored in plaintext")
		}
	}
}

func TestA2_JitterLengthensADelayByUpToItsShare(t *testing.T) {
	for _, answer := range []string{"failed", "retry~10000"} {
		r := newRig(t)
		r.options(func(o *state.Options) { o.RedeliveryDelayMS, o.MaxMessages = 10_000, 100 })
		r.options(func(o *state.Options) { o.RedeliveryJitterPercent = 50 })
		r.reopen()
		for _, name := range series("p", 50) {
			r.pushTo("q", name, "a")
			r.pop(1).ack("a=" + answer)
		}
		shortest, longest := state.Never, int64(0)
		for _, row := range r.standings(inspect.GroupPartitionsQuery{}) {
			shortest, longest = min(shortest, row.Until-r.now), max(longest, row.Until-r.now)
		}
		if shortest < 10*state.Second || shortest > 11*state.Second || longest < 14*state.Second ||
			longest > 15*state.Second {
			t.Errorf("%s: the delays are from %d to %d µs, want them spread from 10 to 15 s", answer, shortest, longest)
		}
	}
}
