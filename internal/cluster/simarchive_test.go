package cluster

import (
	"reflect"
	"slices"
	"time"

	"queend/broker"
	"queend/internal/service/offload"
)

// The archive is a queue whose messages are offloaded.
var simArchive = []simPartition{{"archive", "p0"}, {"archive", "p1"}, {"archive", "p2"}}

const simVoterLacks = "offload: waits for a member that cannot read"

// offloaderOf returns the service that a broker keeps to itself.
func offloaderOf(b *broker.Broker) *offload.Service {
	return (*offload.Service)(reflect.ValueOf(b).Elem().FieldByName("offloader").UnsafePointer())
}

func (s *sim) createArchive() {
	s.do(func() {
		outcome := s.configure(simArchive[0].queue, broker.Setting{Name: "offloadAfterSeconds", Int: 1}, broker.Setting{Name: "dedupWindowSeconds", Int: 1})
		s.check(outcome == simDone, "the archive cannot be created")
	})
}

// fillArchive pushes two messages to each partition.
func (s *sim) fillArchive() {
	s.awaitLeader()
	s.do(func() {
		var messages []*simMessage
		for _, p := range slices.Concat(simArchive, simArchive) {
			messages = append(messages, s.newMessage(p))
		}
		s.check(s.push(s.request, messages...) == simDone, "a push to the archive has failed")
	})
}

func (s *sim) coldRuns() int { return s.awaitLeader().serving().replica.OffloadStatus().Runs }

// awaitOffloaded waits until it is committed that all messages of the archive are in the bucket.
func (s *sim) awaitOffloaded() {
	s.await(2*time.Minute, "the archive is offloaded", func() (done bool) {
		leader := s.leader()
		if leader == nil || leader.serving() == nil {
			return false
		}
		b := leader.serving()
		svc := offloaderOf(b.replica.Broker)
		svc.Locked(func() {
			done = b.stream.Durable() == b.stream.Last()
			for p := range svc.State.Partitions.All() {
				done = done && (p.Queue.Name != simArchive[0].queue || p.LocalStart() == p.End)
			}
		})
		return done
	})
}

func (s *sim) auditArchive() {
	s.do(func() {
		for _, p := range simArchive {
			s.check(s.readFrom(s.request, p, 0) == simDone, "%v cannot be read", p)
		}
	})
}
