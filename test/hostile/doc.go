// Package hostile checks that a running broker withstands bad input and a failing environment:
// malformed bodies, slow and disconnecting clients, overload, full disks, failed syncs and
// kills. Each test starts its own broker on loopback and is named after the property that must
// hold. A comment with an F number describes the known fault of other brokers (docs/rules/rules.md)
// that the test guards against. The package contains only tests.
//
//	go test ./test/hostile  # also a part of make test-all
//	make test SUITE=faults  # the load tests at full size (30 minutes)
//	make test SUITE=bounds  # the table of docs/results/route-costs.md
//
// Some tests need strace or root and are skipped without them. Do not use -race: the broker
// would be built with the race detector and exceed the limits on memory and CPU time that these
// tests assert.
package hostile
