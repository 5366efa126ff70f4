// Vet makes the checks of go vet, but reads all packages from source. The go command would first
// compile them, which takes minutes for each system of `make cross-vet` and gives no further result.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() {
	multichecker.Main(vet.Suite...)
}
