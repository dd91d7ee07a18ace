package tasks

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"farm/internal/program/gobuild"
	"farm/internal/work/kinds"
	"farm/tasks/internal/payload"
)

// BuildOptions configure Client.Build. The zero value has the defaults.
type BuildOptions struct {
	// Archs are the architectures to compile for: "amd64", "arm64" or both. Empty: those of the
	// workers that allow programs, or this machine's if there is no such worker.
	Archs []string
	// Tags are build tags, as for go build.
	Tags []string
}

// Build compiles the Go package in a folder for the workers, with the go command of this machine
// and without cgo. It sends nothing: the first task with the program does that, unless the farm has
// the same bytes.
//
//	program, err := c.Build(ctx, "./model", tasks.BuildOptions{})
//	…
//	run := c.Map(tasks.Map{Program: program, Call: "Simulate"}, tasks.Values(seeds))
//
// If the package does not compile, the error has the messages of the go command.
func (c *Client) Build(ctx context.Context, dir string, o BuildOptions) (*Program, error) {
	archs, err := c.chooseArchs(ctx, o.Archs)
	if err != nil {
		return nil, fmt.Errorf("build %s: %w", dir, err)
	}
	source := gobuild.Loaded(ctx) // the caller may have loaded the package already
	if source == nil {
		if source, err = gobuild.Load(ctx, dir, gobuild.Options{Tags: o.Tags}); err != nil {
			return nil, err
		}
	}
	built, err := source.Build(ctx, archs)
	if err != nil {
		return nil, err
	}
	p, err := payload.Built(ctx, source, built)
	if err != nil {
		return nil, fmt.Errorf("build %s: %w", dir, err)
	}
	return &Program{*p}, nil
}

// chooseArchs returns the architectures for BuildOptions.Archs. The list can have duplicates, which
// the build ignores.
func (c *Client) chooseArchs(ctx context.Context, archs []string) ([]string, error) {
	if len(archs) == 0 {
		s, err := c.Status(ctx)
		if err != nil {
			return nil, err
		}
		for _, w := range s.Workers {
			if slices.Contains(kinds.Architectures, w.Arch) {
				archs = append(archs, w.Arch)
			}
		}
	}
	if len(archs) == 0 {
		archs = []string{runtime.GOARCH}
	}
	for _, arch := range archs {
		if !slices.Contains(kinds.Architectures, arch) {
			return nil, fmt.Errorf("%w: workers run no programs for the architecture %.64q: use %s", ErrInvalid, arch, strings.Join(kinds.Architectures, " or "))
		}
	}
	return archs, nil
}
