// Command queend is a partitioned message broker: one binary, one directory.
package main

import (
	"os"

	"queend/internal/cli"
	"queend/internal/server"
)

// version is set for releases with -ldflags "-X main.version=...".
var version string

func main() {
	server.Version = server.IdentifyBuild(version)
	os.Exit(cli.Run(os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}
