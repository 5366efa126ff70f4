// Vet checks types and runs the vet analyzers of golang.org/x/tools, which may be newer than those of
// go vet. It reads all packages from source, whereas go vet first compiles them, which takes minutes
// for each system of `make cross-vet`. It therefore misses errors that only compiling or linking finds.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() {
	multichecker.Main(vet.Suite...)
}
