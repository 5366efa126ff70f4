package cluster

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"queend/internal/backup"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
)

// simSettled is time enough for every member to check the bucket, and for a leader to act on the results.
const simSettled = 2 * bucketGrace

// requireBucketError checks what all members say of one that cannot read the bucket, which still counts as a spare.
func (s *sim) requireBucketError(of *simMember, want string) {
	for _, asked := range s.members {
		status := asked.process.core.status()
		s.require(status.Ready && status.Spare == 1, "OS22: %v has the status %+v", asked, status)
		for _, m := range status.Members {
			wrong := m.BucketError != ""
			if m.ID == of.id {
				wrong = !strings.Contains(m.BucketError, want)
			}
			s.require(!wrong && m.Problem == "" && !m.Damaged, "OS22: %v says of a member: %+v", asked, m)
		}
	}
}

// offloadError returns the failure of a leader's last attempt to offload.
func (m *simMember) offloadError() string {
	jobs := m.serving().replica.Telemetry.Health().Jobs
	return jobs[slices.IndexFunc(jobs, func(j engine.TaskStatus) bool { return j.Name == "offload" })].Error
}

// dropURL restarts a member without a bucket.
func (m *simMember) dropURL() {
	m.stop()
	m.noURL = true
	m.start()
}

func TestScriptedNothingIsOffloadedWhileAVoterCannotReadOS22(t *testing.T) {
	for want, afflict := range map[string]func(*simMember){
		"injected fault":              func(m *simMember) { m.cutFromBucket = true },
		"QUEEN_OBJECT_URL is not set": (*simMember).dropURL,
	} {
		t.Run(want, func(t *testing.T) {
			bucketScript(t, func(s *sim, leader *simMember, followers []*simMember) {
				afflict(followers[0])
				s.createArchive()
				s.fillArchive()
				s.now += simDay
				s.runFor(2 * simSettled)
				s.require(leader.serving().replica.Offloader.Status().Runs == 0, "OS22: messages were offloaded")
				s.require(strings.Contains(leader.offloadError(), "queend cluster status"), "OS22: the leader does not say why it waits")
				s.requireBucketError(followers[0], want)
				s.mustPush(leader)

				followers[0].stop()
				s.awaitOffloaded()
				followers[0].cutFromBucket, followers[0].noURL = false, false
			})
		})
	}
}

func TestScriptedReportsThatAreNotThereYetAreNoFailureOS22(t *testing.T) {
	bucketScript(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.bucket.before = func(p *simProcess, call string) {
			if call == "GetRange OWNER" && !p.core.leads() {
				s.sleep(4 * time.Second)
			}
		}
		s.fillArchive()
		s.passDays(1)
		s.runFor(5 * time.Second)
		s.createArchive() // whose messages are due at once
		s.awaitOffloaded()

		s.fillArchive()
		for _, m := range s.members {
			m.kill()
		}
		s.now += simDay + time.Minute
		s.heal()
		s.awaitOffloaded()
		s.bucket.before = nil
		s.require(s.reached[simVoterLacks] == 0, "OS22: a leader has reported that it waits for the others")
	})
}

func TestScriptedOptionBeforeTheTimelineIsNoFailureOS22(t *testing.T) {
	script(t, func(s *sim, _ *simMember, _ []*simMember) {
		s.createArchive()
		s.fillArchive()
		s.useBucket()
		s.bucket.before = func(_ *simProcess, call string) {
			if call == "Write OWNER" {
				s.sleep(simSettled)
				s.reach("slow beginnings")
			}
		}
		s.awaitBackup()
		s.bucket.before = nil
		s.require(s.reached["slow beginnings"] > 0, "the timeline had begun already")
		s.now += simDay
		s.awaitOffloaded()
	})
}

func TestScriptedLeaderThatCannotReadHandsOverOS22(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.createArchive()
		leader.cutFromBucket, followers[0].cutFromBucket = true, true
		s.await(simSettled, "the member that can read leads", func() bool { return followers[1].serving() != nil })
		followers[0].cutFromBucket = false
		next := followers[1].serving()
		s.runFor(simSettled)
		s.require(followers[1].serving() == next, "OS22: the lead has moved again")
		s.requireBucketError(leader, "injected fault")
		leader.cutFromBucket = false
	})
}

func TestScriptedLeadStaysIfNoBetterMemberCanReadOS22(t *testing.T) {
	bucketScript(t, func(s *sim, leader *simMember, followers []*simMember) {
		s.createArchive()
		first := leader.serving()
		runFor := func(d time.Duration) {
			for end := s.now + d; s.now < end; s.runFor(3 * time.Second) {
				s.require(leader.serving() == first, "OS22: the leader has handed over")
				s.mustPush(leader)
			}
		}
		// The others find the outage later, and its end sooner.
		leader.cutFromBucket = true
		runFor(bucketGrace * 3 / 5)
		s.bucket.downUntil = math.MaxInt64
		runFor(simSettled)
		s.bucket.downUntil = 0
		runFor(bucketGrace * 2 / 5)

		for _, m := range followers {
			m.writeDelay = 200 * time.Millisecond
		}
		s.measureDisks(leader)
		runFor(simSettled)
		leader.cutFromBucket = false
	})
}

func TestScriptedMemberWithoutAURLStopsWhenItLoadsObjectsOS32(t *testing.T) {
	for name, loads := range map[string]func(s *sim, m *simMember){
		"reload": func(s *sim, m *simMember) {
			s.reconnect()
			s.await(simSettled, "the member knows of the objects", func() bool {
				return strings.Contains(m.process.core.bucket.failure, backup.ErrWrongBucket.Error())
			})
			s.runFor(10 * time.Second) // until its next checkpoint
			c := m.process.core
			c.do(c.tenure.stream.retire)
		},
		"snapshot": func(s *sim, m *simMember) {
			s.dropLogOf(m, s.leader())
			s.reconnect()
			m.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			bucketScript(t, func(s *sim, _ *simMember, followers []*simMember) {
				m := followers[0]
				m.dropURL()
				s.isolate(m)
				s.createArchive()
				s.fillArchive()
				s.now += simDay
				s.awaitOffloaded()
				m.mayStop = true
				loads(s, m)
				s.await(time.Minute, "the member has stopped", func() bool { return m.stopped != nil })
				damaged := m.process.core.guards.damaged
				m.stop()
				for _, err := range []error{m.stopped, m.tryStart()} {
					clear := errors.Is(err, backup.ErrWrongBucket) && strings.Contains(err.Error(), "QUEEN_OBJECT_URL is not set")
					s.require(clear && !damaged && !errors.Is(err, datadir.ErrDamaged), "OS32: the member has stopped with: %v", err)
				}
				m.noURL, m.mayStop = false, false
				m.start()
				s.transfer(m)
				s.auditMembers()
			})
		})
	}
}
