package tasks

import (
	"context"
	"errors"
)

// BuildOptions configure Client.Build. The zero value has the defaults.
type BuildOptions struct {
	// Archs are the architectures to compile for: "amd64", "arm64" or both. Empty: those of the workers that
	// allow programs, or this machine's if there is no such worker.
	Archs []string
	// Tags are build tags, as for go build.
	Tags []string
}

// Build compiles the Go package in a folder for the workers, with the go command of this machine and without
// cgo. It sends nothing: the first task with the program does that, unless the farm has the same bytes.
//
//	program, err := c.Build(ctx, "./model", tasks.BuildOptions{})
//	…
//	run := c.Map(tasks.Map{Program: program, Call: "Simulate"}, tasks.Values(seeds))
//
// If the package does not compile, the error has the messages of the go command.
func (c *Client) Build(ctx context.Context, dir string, o BuildOptions) (*Program, error) {
	return nil, errors.ErrUnsupported
}
