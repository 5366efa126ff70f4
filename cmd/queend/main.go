// Command queend is a partitioned message broker: one binary, one directory.
package main

import (
	"os"

	"queend/internal/cli"
	"queend/internal/cli/build"
)

// version is set for releases with -ldflags "-X main.version=...".
var version string

func main() {
	build.Version = build.Identify(version)
	os.Exit(cli.Run(os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}
