// Vet checks types and runs the analyzers of go vet, but compiles nothing. That makes it much faster for another GOOS,
// for which go vet would first compile every dependency.
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
