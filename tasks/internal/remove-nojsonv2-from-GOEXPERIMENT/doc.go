//go:build goexperiment.jsonv2

// Package advice has no code, and no files under GOEXPERIMENT=nojsonv2. The go command then prints
// its path, which tells the user what to do.
package advice
