// Package conformance is a black-box test suite for docs/rules/rules.md. It uses the broker only
// through HTTP and process signals, and imports none of the broker's packages. It contains only
// tests.
//
//	go test ./test/conformance   # also a part of make test
//	make test SUITE=conformance  # prints the result of each rule
//
// Most tests share one broker and use their own queues and groups. Tests that need a restart or
// special settings start their own. A second process runs the suite again through the broker's
// event loop; see paths_test.go.
//
// With QUEEND_CLUSTER=1 (make test-full SUITE=cluster), each broker is a cluster of three members. The
// first run then talks to a follower, and the second to the leader; see cluster_test.go.
// QUEEND_CLUSTER=follower (make test SUITE=cluster) leaves out the second.
//
// With QUEEND_OFFLOAD=1 (make test-full SUITE=offload), each broker offloads every message at once; see
// eager_test.go.
//
// With QUEEND_URL set, the tests run against that broker instead, and those that need their own
// broker fail with an explanation.
//
// A test's name begins with the item of docs/rules/rules.md that it checks: R for a rule of the state
// machine, A for an addition, S for a section, F for a known fault.
package conformance
