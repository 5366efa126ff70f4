// Package driver defines the protocol of the drivers, which are the processes that call a server through a client
// library. It also is the driver for Go. Those for Node.js and Python are in bench/node and bench/python.
//
// A driver gets the name of a library and the address of its server as arguments. It writes a [Hello] as a line of
// JSON, and then responds to each line on its standard input with one of its own. A round has three such steps:
//
//	request  the driver                        response
//	Round    stores what the calls need        {}
//	{}       makes the calls                   Timing
//	{}       checks that they had an effect    {}
//
// Any error ends the driver. It serves all rounds, so that its code stays compiled.
//
// Each driver has a table for each library, with a row for each call. A row consists of functions that get the number
// of a call, or a job whose payload has that number as n:
//
//	before  stores what a call needs, and returns it
//	given   is the handler of a worker that runs the jobs of before, as a part of the preparation
//	choose  replaces what before has returned, once that worker has finished (only for Node.js)
//	beside  is the handler of a worker that runs during the calls
//	child   is the handler of another such worker, for the queue Round.Next (only for Node.js)
//	call    is the measured call, which gets what before has returned
//	work    is the handler of a measured worker, in the place of call; each job must reach it exactly once
//	check   gets what call has returned, or else what before has, and fails unless the call had its effect
//
// If a row only reads, before runs Round.Sample times, and the calls take turns at its values. In a bulk
// row, call runs once for all of Round.Count jobs, and check gets what before has returned.
package driver

// Hello is the first line of a driver.
type Hello struct {
	Setup string   `json:"setup"` // the versions and the settings of the library
	Calls []string `json:"calls"`
	Bulk  []string `json:"bulk,omitempty"`  // those that are made once, for all jobs of a round
	Apart []string `json:"apart,omitempty"` // those that are measured only if they are named in full
}

// Round describes the calls of one round.
type Round struct {
	Call    string `json:"call"`
	Callers int    `json:"callers"` // each waits for its call before it makes the next; for a worker, its concurrency
	Count   int    `json:"count"`   // of all callers together
	Sample  int    `json:"sample"`  // how many of the calls are checked, evenly spread from the first to the last
	Batch   int    `json:"batch"`   // the jobs of a call that pushes or lists many, or the steps or children of a job
	Bytes   int    `json:"bytes"`   // of a payload or a value, as JSON
	Prefix  string `json:"prefix"`  // of the round's IDs, keys and locks

	Queue  string `json:"queue"`  // is empty, for the rows with a worker
	Next   string `json:"next"`   // is empty, for follow-ups and children
	Shared string `json:"shared"` // may have other waiting jobs, for the other rows

	// Only the Node.js driver of queend reads these.
	Group string `json:"group,omitempty"` // of the workers
	Pools int    `json:"pools,omitempty"` // over which the jobs are spread
}

// Timing is what the calls of a round took. For a worker, it lasts from the start of the first handler to the end of
// the last, which leaves out connecting and closing.
type Timing struct {
	Seconds   float64 `json:"seconds"`
	CPUMicros float64 `json:"cpuMicros"` // of the driver and its workers
}
