package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/erase"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/residue"
)

const simCustomersQueue = "customers"

// simErases is true for a tenth of the seeds, with and without a bucket.
func simErases(seed uint64) bool { return seed%20 == 4 || seed%20 == 13 }

// simErasure is an acknowledged erasure of one customer.
type simErasure struct {
	id       int64
	customer string
}

// simCustomers is what the clients of erasures were told.
type simCustomers struct {
	kept    []string // the customers that nobody erases
	pending []simErasure
}

func simSecret(customer string) string { return strings.Repeat("secret-of-"+customer+".", 8) }

// addCustomers gives two new customers a message each. It returns the one to erase, which also has delayed ones, or
// "".
func (s *sim) addCustomers() string {
	s.serial++
	erased, kept := fmt.Sprint("erased", s.serial), fmt.Sprint("kept", s.serial)
	outcome := s.request("add customers", func(ctx context.Context, b *simBroker) error {
		var items []produce.PushItem
		for _, c := range []string{erased, kept} {
			item := produce.PushItem{Queue: simCustomersQueue, Partition: c + "/"}
			item.Payload = []byte(`"` + simSecret(c) + `"`)
			item.Headers = []byte(`{"h":"` + simSecret(c) + `"}`)
			items = append(items, item)
		}
		items = append(items, items[0], items[0])
		items[3].Delay = &produce.Delay{Micros: time.Hour.Microseconds()}
		items[2].Delay = &produce.Delay{Micros: s.between(0, 10*time.Second).Microseconds()}
		_, err := b.replica.Producer.Push(ctx, nil, state.DefaultTenant, nil, items)
		return err
	})
	if outcome != simDone {
		return ""
	}
	s.customers.kept = append(s.customers.kept, kept)
	return erased
}

func (s *sim) erase(customer string) simOutcome {
	var res erase.Result
	outcome := s.request("erase", func(ctx context.Context, b *simBroker) (err error) {
		req := erase.Request{Tenant: state.DefaultTenant, Queue: simCustomersQueue, Prefix: customer + "/"}
		res, err = b.replica.Eraser.Erase(ctx, req)
		// The spool has pushes, perhaps all of this queue, or another erasure is in the way.
		later := []engine.ErrorCode{engine.CodeConflict, engine.CodeNotFound, engine.CodeRetry}
		if refusal, ok := errors.AsType[*engine.Refusal](err); ok && slices.Contains(later, refusal.Code) {
			return &engine.Refusal{Code: engine.CodeMaintenance}
		}
		return err
	})
	if outcome == simDone {
		s.customers.pending = append(s.customers.pending, simErasure{res.ID, customer})
	}
	return outcome
}

func (s *sim) useErasures() {
	if customer := s.addCustomers(); customer != "" {
		s.sleep(s.between(0, 3*time.Second))
		s.erase(customer)
	}
	for _, x := range slices.Clone(s.customers.pending) {
		s.checkErasure(x)
	}
}

// checkErasure searches the files of the members that the leader does not list as pending (OS42).
func (s *sim) checkErasure(x simErasure) (status erase.Status) {
	s.request("read an erasure", func(ctx context.Context, b *simBroker) (err error) {
		members := slices.Clone(b.process.core.members.Members)
		status, err = b.replica.Eraser.Status(ctx, state.DefaultTenant, simCustomersQueue, x.id)
		if err != nil || !status.Done {
			return err
		}
		for _, m := range s.members {
			if slices.ContainsFunc(members, func(listed memberInfo) bool { return listed.ID == m.id }) {
				s.checkErased(m, x.customer)
			}
		}
		s.checkObjectsErased(b, x.customer)
		s.customers.pending = slices.DeleteFunc(s.customers.pending, func(other simErasure) bool { return other == x })
		s.reach("erasures done")
		return nil
	})
	return status
}

func (s *sim) checkErased(m *simMember, customer string) {
	files, err := residue.Find(m.dir, simSecret(customer))
	s.check(err == nil && len(files) == 0, "OS42: %v still has the data of %s in %v (%v)", m, customer, files, err)
}

func (s *sim) checkObjectsErased(b *simBroker, customer string) {
	var keys []string
	e := b.replica.Broker.Engine
	e.Locked(func() {
		for o := range e.State.Objects.InUse {
			keys = append(keys, store.ObjectKey(&o.ObjectInfo))
		}
	})
	for _, key := range keys {
		s.check(!residue.Holds(s.bucket.Object(key), simSecret(customer)), "OS41: %s has the data of %s", key, customer)
	}
}

// auditErasures waits until all erasures are done, and reads the messages of the other customers.
func (s *sim) auditErasures() {
	for began := s.now; len(s.customers.pending) > 0 && s.failure == ""; s.sleep(300 * time.Millisecond) {
		status := s.checkErasure(s.customers.pending[0])
		s.check(s.now-began < 50*time.Second, "OS42: an erasure does not end: %+v", status)
	}
	s.serial++
	req := consume.PopRequest{
		Tenant: state.DefaultTenant, Queue: simCustomersQueue, Group: fmt.Sprint("audit", s.serial), Batch: 1000,
		Partitions: 64, AutoAck: true,
	}
	missing := slices.Clone(s.customers.kept)
	for tries := 0; tries < 20 && len(missing) > 0; tries++ {
		s.request("read the customers", func(ctx context.Context, b *simBroker) error {
			res, err := b.replica.Consumer.Pop(ctx, req)
			for i := 0; err == nil && i < len(res.Messages); i++ {
				m := &res.Messages[i]
				missing = slices.DeleteFunc(missing, func(c string) bool {
					secret := simSecret(c)
					return string(m.Payload) == `"`+secret+`"` && strings.Contains(string(m.Headers), secret)
				})
			}
			return err
		})
	}
	s.check(len(missing) == 0, "OS40: the messages of %v are gone, although they were not erased", missing)
}

// mustErase adds customers, lets their data reach the files, and begins to erase one.
func (s *sim) mustErase(meanwhile func()) {
	var customer string
	s.do(func() { customer = s.addCustomers() })
	s.require(customer != "", "the customers cannot be added")
	s.runFor(12 * time.Second)
	meanwhile()
	s.awaitLeader()
	s.do(func() { s.check(s.erase(customer) == simDone, "the erasure is refused") })
}

func TestScriptedErasureNamesAMemberThatIsAwayAndEndsWhenItReturnsOS42(t *testing.T) {
	script(t, func(s *sim, leader *simMember, followers []*simMember) {
		away := followers[0]
		s.mustErase(away.kill)
		s.runFor(30 * time.Second)
		x := s.customers.pending[0]
		s.do(func() {
			pending := s.checkErasure(x).Pending
			named := len(pending) == 1 && pending[0].ID == away.id && !pending[0].Reachable
			s.check(named, "OS42: pending: %+v", pending)
		})
		s.checkErased(leader, x.customer)
		s.checkErased(followers[1], x.customer)
		s.heal()
		s.do(s.auditErasures)
	})
}

func TestScriptedErasureOutlastsTheLossOfEachLeaderOS40(t *testing.T) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		for step := range 6 {
			s.mustErase(func() {})
			s.runFor(time.Duration(step) * 600 * time.Millisecond)
			leader := s.leader()
			leader.cutPower()
			s.awaitLeader(leader)
			s.heal()
			s.do(s.auditErasures)
		}
	})
}

func TestScriptedErasureDeletesWhatAMemberHasSetAsideOS42(t *testing.T) {
	script(t, func(s *sim, _ *simMember, followers []*simMember) {
		s.mustErase(func() {
			copied := followers[0].copyDir()
			kept, err := datadir.MemberDir{Path: copied}.SetAside()
			err = errors.Join(err, os.Rename(kept, filepath.Join(followers[0].dir, "replaced-1")))
			s.checkNoError(err, "setting aside")
		})
		s.do(s.auditErasures)
	})
}

func TestScriptedErasureRewritesObjectsAndLeavesNoGapOS41(t *testing.T) {
	bucketScript(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.offloadEagerly(true)
		s.mustErase(func() {
			s.await(time.Minute, "the customers are offloaded", func() bool {
				return s.leader().serving().replica.Offloader.Status().Runs > 2
			})
		})
		s.do(s.auditErasures)
		s.mustErase(func() { s.bucket.downUntil = s.now + 20*time.Second })
		s.runFor(20 * time.Second)
		s.do(s.auditErasures)
		s.check(s.awaitBackup().serving().replica.Shipper.Status().GapAt == 0, "OS42: the erasure has left a gap")
	})
}
