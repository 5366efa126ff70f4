// Package linear checks the broker under concurrent clients.
// It exports its clients and its models, as [Cell] and [Keys], for the tests of clusters.
//
// TestLinear records histories of concurrent HTTP calls, with kills and restarts in between,
// and uses porcupine to check that they are linearizable with respect to a sequential model.
// TestStress loads an in-process broker with every kind of request and checks the invariants
// that must hold for any interleaving. The other tests freeze or move the clock, or suspend the
// process.
//
//	go test ./test/linear   # short runs; make test-all runs them with the race detector
//	make test SUITE=linear  # TestLinear for LINEAR_TIME
//	make test SUITE=stress  # TestStress for STRESS_TIME, with the race detector
//
// LINEAR_SEED and STRESS_SEED set the random seeds. LINEAR_OUT names a directory for
// visualizations of the histories that are not linearizable.
package linear
