// Package clients runs one suite of scenarios against the clients for Go, TypeScript and Python. Each client runs in
// a driver process, which talks to real brokers through proxies that can drop, delay or replace responses.
//
// A driver gets the URL of its test as an argument, and those of the brokers in QUEEND_URL. It posts the answer to its
// last command to /next, and gets the next one. Its handler posts the job to /job, and gets an action. After an action
// that does not end the job, it asks again with a note. protocol_test.go has these messages, and
// godriver_test.go is the reference for what they mean.
//
// The package contains only tests. make test SUITE=clients builds what they need; without that,
// only the Go client is tested.
package clients
