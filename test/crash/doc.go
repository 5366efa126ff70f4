// Package crash checks that a power cut at any moment loses no acknowledged data. It contains
// only tests.
//
// A broker in a child process works on a FUSE file system that the test serves. The file system
// records every change and every sync, in order; each of them is a step. For a cut after any
// step, the test then builds images of what a real disk could hold: everything that was synced,
// plus none, all, torn pieces or a random subset of the rest. It opens each image with a new
// broker and compares the contents with the responses sent before the cut.
//
// The tests also make each disk operation fail once. The broker must report the error, and the
// data it leaves is checked in the same way.
//
// These tests need root and /dev/fuse, and run only with QUEEND_CRASH=1:
//
//	make crash         # every step, then CRASH_TIME of concurrent load
//	make crash-short   # a sample of the steps, about a minute
//
// CRASH_SEED sets the random seed, CRASH_OUT names a directory for images that fail a check,
// and CRASH_LOG=1 sends the brokers' logs to standard error.
//
// The process that serves the file system must never open a file on it. If it does, it hangs on
// exit and cannot be killed.
package crash
