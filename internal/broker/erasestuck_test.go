package broker

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/timer"
)

// wantStuck checks that an erasure does not end, and what it says about that.
func (r *rig) wantStuck(id int64, texts ...string) {
	r.Helper()
	status := r.tryErasure(id)
	assert.Assert(r, !status.Done)
	said := status.Doing + status.Pending[0].Doing
	for _, text := range texts {
		assert.Assert(r, strings.Contains(said, text), "%q lacks %q", said, text)
	}
}

// damageText flips a bit of the only segment file that has a text uncompressed, and returns its name.
func (r *rig) damageText(text string) string {
	r.Helper()
	r.flushed()
	r.close()
	defer r.open()
	for _, path := range byName(r.T, filepath.Join(r.cfg.Dir, "segments")) {
		data, err := os.ReadFile(path)
		r.must(err)
		if at := strings.Index(string(data), text); at >= 0 {
			flip(r.T, path, int64(at))
			return filepath.Base(path)
		}
	}
	r.Fatalf("no segment file has %q", text)
	return ""
}

func (r *rig) pushText(partition, text string) {
	r.Helper()
	payload := []byte(`"of-` + text + `"`)
	r.pushItems([]produce.PushItem{{Queue: "q", Partition: partition, TxnID: []byte(text), Payload: payload}})
}

func (r *rig) repaired() {
	r.Helper()
	r.close()
	_, err := fsck.RepairDir(r.cfg.Dir, true, nil)
	r.must(err)
	r.open()
}

func TestOS42_AnErasureThatMeetsDamageNamesTheFileAndEndsOnceThatIsGone(t *testing.T) {
	purge := func(r *rig) {
		_, err := r.b.Admin.Purge(r.Context(),
			admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: new("broken")})
		r.must(err)
	}
	for name, c := range map[string]struct {
		damaged string
		wayOut  func(*rig)
	}{
		"a payload is purged":   {"of-fragile", purge},
		"a payload is repaired": {"of-fragile", (*rig).repaired},
		"an id is repaired":     {"fragile", (*rig).repaired},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.pushText("acme", "secret")
			r.pushText("broken", "fragile")
			r.pushText("bolt", "sound")
			file := r.damageText(c.damaged)
			id := r.beginErasure(erase.Request{Prefix: "acme"}).ID
			r.wantStuck(id, file, "queend repair")
			c.wayOut(r)
			r.later(30 * state.Second)
			r.finishErasure(id)
			r.wantNoFileWith("of-secret")
			r.popFrom("", "bolt").want("sound")
		})
	}
}

func TestOS42_DamageInTheErasedPayloadsHoldsNothingUp(t *testing.T) {
	r := newRig(t)
	r.pushText("acme", "fragile-secret")
	r.pushText("bolt", "sound")
	r.damageText("of-fragile")
	r.finishErasure(r.beginErasure(erase.Request{Prefix: "acme"}).ID)
	r.wantNoFileWith(`secret"`)
	r.popFrom("", "bolt").want("sound")
}

func TestOS41_AnErasureThatMeetsALostObjectNamesItAndEndsOnceItsMessagesArePurged(t *testing.T) {
	r := newOffloadRig(t)
	r.offloadCustomers()
	key := r.coldKeys()[0]
	r.bucket.Remove(key)
	id := r.beginErasure(erase.Request{Prefix: "acme"}).ID
	r.wantStuck(id, key, `queue "q", partitions ["bolt"]`)

	other, err := r.b.Eraser.Erase(r.Context(), erase.Request{Tenant: state.DefaultTenant, Queue: "traffic"})
	r.must(err)
	status, err := r.b.Eraser.Status(engine.WithScope(r.Context(), "traffic"), state.DefaultTenant, "traffic", other.ID)
	r.must(err)
	assert.Assert(t, strings.HasPrefix(status.Doing, "waiting for the erasure of another queue"), status.Doing)

	r.pushText("bolt", "later")
	named := regexp.MustCompile(`before (\S+)`).FindStringSubmatch(r.erasureStatus(id).Doing)
	before, err := time.Parse(time.RFC3339, named[1])
	r.must(err)
	purge := admin.PurgeRequest{
		Tenant: state.DefaultTenant, Queue: "q", Partition: new("bolt"), Before: new(before.UnixMicro()),
	}
	_, err = r.b.Admin.Purge(r.Context(), purge)
	r.must(err)
	r.later(30 * state.Second)
	r.finishErasure(id)
	r.popAs("late", 10).want("later")
	r.wantNoFileWith("secret-of-acme")
}

// withUnreadableTimer returns a broker with a message of acme, and the timer "k" whose partition is unknown.
func withUnreadableTimer(t *testing.T) *rig {
	r := newRig(t)
	r.pushText("acme", "secret")
	r.flushed()
	r.applyTimers(timer.Op{
		Queue: "q", Key: "k", TxnID: []byte("k"), Delay: 3600 * state.Second, Payload: []byte(`"fragile"`),
	})
	r.damageText("fragile")
	return r
}

func TestOS40_AnUnreadableTimerRefusesAnErasureWhichThenTakesNoLaterMessage(t *testing.T) {
	r := withUnreadableTimer(t)
	_, err := r.b.Eraser.Erase(r.Context(), erase.Request{Tenant: state.DefaultTenant, Queue: "q", Prefix: "acme"})
	r.wantCode(err, engine.CodeConflict)
	assert.ErrorContains(t, err, `cancel timer "k" of queue "q"`)
	r.pushText("acme", "later")
	r.applyTimers(timer.Op{Queue: "q", Key: "k", Cancel: true})
	_ = r.b.Maintain() //nolint:errcheck // it may meet the damage
	assert.Equal(t, r.part("acme").Start, queend.Offset(0))
	id := r.beginErasure(erase.Request{Prefix: "acme"}).ID
	r.later(state.Minute) // the partition of the body goes
	r.finishErasure(id)
	r.wantNoFileWith("of-secret")
}

func TestOS40_AnErasureOfAllPartitionsTakesAnUnreadableTimerToo(t *testing.T) {
	r := withUnreadableTimer(t)
	res := r.beginErasure(erase.Request{})
	assert.Equal(t, res.Timers, int64(1))
	r.later(state.Minute)
	r.finishErasure(res.ID)
	r.wantNoFileWith(`ragile"`)
}

func TestOS42_DamageInTheTracesOfOthersDoesNotKeepAnErasureFromBeginning(t *testing.T) {
	r := newRig(t)
	r.pushText("acme", "secret")
	r.pushText("bolt", "sound")
	r.trace(r.part("bolt").UUID.String(), "sound", `"fragile"`)
	file := r.damageText("fragile")
	res := r.beginErasure(erase.Request{Prefix: "acme"})
	assert.Assert(t, res.Partial)
	r.wantStuck(res.ID, file, "queend repair")
	r.repaired()
	r.finishErasure(res.ID)
	r.wantNoFileWith("of-secret")
}

// hurried is a request whose time is always about to end.
type hurried struct{ context.Context } //nolint:containedctx // it is one

func (hurried) Deadline() (time.Time, bool) { return time.Now(), true }

func TestOS40_AnErasureBeginsAndEndsAlthoughNoRequestCanReadAllTimers(t *testing.T) {
	r := newRig(t)
	longLeases(r)
	r.populateCustomer("acme")
	r.populateCustomer("bolt")
	neighbour := r.customerData("bolt")
	req := erase.Request{Tenant: state.DefaultTenant, Queue: "q", Prefix: "acme/", DryRun: true}
	res, err := r.b.Eraser.Erase(hurried{r.Context()}, req)
	r.must(err)
	assert.Equal(t, res, erase.Result{Partitions: 8, Messages: 7, DeadLetters: 1, Results: 1, Partial: true})
	req.DryRun = false
	res, err = r.b.Eraser.Erase(hurried{r.Context()}, req)
	assert.Assert(t, err == nil && res.Partial, "%+v, %v", res, err)
	r.finishErasure(res.ID)
	r.wantNoFileWith("secret-of-acme-")
	assert.Equal(t, r.customerData("bolt"), neighbour)
}
