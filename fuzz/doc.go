// Package fuzz checks the broker against a model of docs/rules/rules.md. It generates random
// sequences of commands, including restarts and clock changes, runs them on an in-process
// broker and on the model, and compares every response. The sequences of even seeds also use the
// key-value store, locks, timers, riders, positions and a stream. A third of the sequences have flow policies,
// and a third priorities and lifetimes. A quarter have individual acks. Whatever
// is on, a pop must deliver each partition from its cursor on, in the order of the offsets. One sequence in eleven has a
// bucket, from which a restore must give the broker's digest in the end.
//
// A failing sequence is shrunk and printed as the source of a regression test.
//
// The files sqs_*_test.go check the SQS API over HTTP, against a second model that knows only the rules of SQS. A
// failure prints the requests of its seed.
//
// The files jobs_*_test.go check parallel delivery against a third model, which knows only jobs and their states. It
// also checks progress: no pop is empty, and no long poll sleeps, while the model has a deliverable job.
//
// In a quarter of the sequences of the first model and a seventh of the third, jobs are also cancelled, retried and
// timed out, and get progress and results. Every job is then looked up for every group after each command, and now
// and then listed.
// life_test.go derives the answer that docs/rules/job-rules.md requires from the true history of each job, and
// history_test.go its attempts. QUEEND_JOBS=1 does this in all sequences. Further sequences of the third model use ids
// again, with replace, delays, timers and new groups, and go on from restored backups (jobs_identity_test.go).
//
// The files runs_*_test.go check steps, suspensions, events and children against a fourth model, which has the state
// and the journal of each job. A failure prints the requests of its seed.
//
// A seventh of the sequences of the first and the third model erase partitions. Each erasure must end, and leave its
// payloads in no file. QUEEND_ERASE=1 does this in all sequences.
//
// The package contains only tests.
//
//	go test ./fuzz                          # also a part of make test-all
//	QUEEND_SEQUENCES=20000 go test ./fuzz   # a longer run
//
// QUEEND_OPS sets the length of a sequence and QUEEND_SEED the seed of the first one. The Fuzz
// functions that make fuzz runs are not here, but next to the decoders that they test.
package fuzz
