// Package scenarios holds the built-in rows of the benchmark, one JSON file per load.
package scenarios

import "embed"

// Files are the scenario files of this directory.
//
//go:embed *.json
var Files embed.FS
