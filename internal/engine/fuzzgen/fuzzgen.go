// Package fuzzgen generates files with random Go programs, to compare farm's engines with the Go
// compiler. It is not meant for users.
//
// The input bytes determine the programs. Each program is valid, terminates, prints its steps and
// always behaves the same. Many programs are in one file, so that one compiler run suffices.
//
// The package is for tests. It runs no programs itself.
package fuzzgen

import (
	"fmt"
	"strings"

	"farm/internal/engine/fuzzgen/internal/random"
)

// Header returns the line that precedes the output of program i.
func Header(i int) string { return fmt.Sprintf("## %d", i) }

// File returns a Go file with n programs that data determines. For each program, it prints the
// header and the program's output.
func File(data []byte, n int) string { return random.File(random.Programs(data, n)...) }

// One returns a Go file that contains only program i of File.
func One(data []byte, i int) string { return random.File(random.Programs(data, i+1)[i]) }

// Split divides the output of a file by program. The keys are the headers.
func Split(output string) map[string]string {
	outputs := map[string]string{}
	for _, part := range strings.Split("\n"+output, "\n## ")[1:] {
		i, text, _ := strings.Cut(part, "\n")
		outputs["## "+i] = text
	}
	return outputs
}
