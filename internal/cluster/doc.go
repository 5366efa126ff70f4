// Package cluster replicates a broker over three or more processes with go.etcd.io/raft.
//
// The leader's broker works as on a single node: it applies a record at once, and responds when the
// record is durable. Here that means committed by a majority. Memory is therefore ahead of the log,
// and losing the lead is treated like a crash: the broker is retired, and a new one is loaded from
// the last checkpoint and the committed entries. Followers apply committed records only.
//
// A [core] holds all decisions of a member. It has no goroutine, timer or connection of its own, so
// a simulation can drive it from a seed. A [Node] gives it real ones. The parts of the core are:
//
//	core.go        stepping Raft, and what follows each step
//	storage.go     writing, reading and compacting the Raft log
//	catchup.go     giving Raft the entries for a follower that is behind
//	stream.go      the log as one broker sees it
//	propose.go     turning its records into entries, and its reads into ReadIndex rounds
//	tenure.go      loading, feeding, promoting and retiring that broker
//	membership.go  who belongs to the cluster, and the settings that all members share
//	changes.go     changing them
//	admission.go   who may connect and join
//	operator.go    the changes that an operator asks for
//	handover.go    passing the lead on
//	reports.go     what members tell each other besides Raft's messages
//	guards.go      when a member must not vote or lead
//	fitness.go     doing without a member whose disk is full, hangs or fails
//	damage.go      what a member with a damaged file does
//	snapshot.go    replacing the state of a member that has fallen behind
//	view.go        where requests must go, and the status
//
// Comments cite the rules CL1 to CL30, which docs/rules/cluster-rules.md defines.
package cluster
