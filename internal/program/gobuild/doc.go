// Package gobuild compiles a folder of Go source into a program for workers, with the user's own go
// command.
//
// A program is the user's package, farm's runtime, and generated code that hands all top-level
// functions and methods to the runtime. The go command finds the runtime as package "farm" of the
// standard library, in a GOROOT that consists of links to the real one (goroot.go). It reads the
// generated code through an overlay (generate.go). The go command alone decides whether an earlier
// executable is still valid (cache.go).
//
// The package also reads the user's source for facts that a running program cannot know. It adds
// them to the description of a deployment (package schema), which package deploycheck compares
// between versions.
//
// Package gobuild never writes into the user's module, runs none of the user's code, and links no
// engine.
package gobuild
