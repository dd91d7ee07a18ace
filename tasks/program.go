package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
)

// Limits of the files of programs and commands.
const (
	// MaxBundle is the greatest size in bytes of the shared files together, of the files of one input, and of
	// the files that one task creates.
	MaxBundle = 1 << 30
	// MaxFileInputs is the greatest number of inputs of a map with InputFiles.
	MaxFileInputs = 1_000_000
)

// Program is a compiled Go package, for Task.Program and Map.Program. It is safe for concurrent use.
type Program struct{}

// BuildOptions configure Client.Build. The zero value has the defaults.
type BuildOptions struct {
	// Archs are the architectures to compile for, as in GOARCH. Empty: those of the workers that allow
	// programs, or this machine's if there is no such worker.
	Archs []string
	// Tags are build tags, as for go build.
	Tags []string
}

var errLater = errors.New("not built yet")

// Build compiles the Go package in a folder for the workers.
func (c *Client) Build(ctx context.Context, dir string, o BuildOptions) (*Program, error) {
	return nil, errLater
}

// Archs returns the architectures for which the program is compiled, sorted.
func (p *Program) Archs() []string { return nil }

// Size returns the size of the program's executables together, in bytes.
func (p *Program) Size() int64 { return 0 }

// CommandOutput returns the standard output of a command from its result.
func CommandOutput(result json.RawMessage) ([]byte, error) { return nil, errLater }

// InputIsPath is the Map.InputFiles for inputs that are strings with the path of a file.
func InputIsPath(input json.RawMessage) ([]string, error) { return nil, errLater }

// ResultOptions configure MapRun.ResultsWith and Client.JobResultsWith.
type ResultOptions struct {
	// OutDir, if not empty, is the folder into which the files that each input has created are written,
	// before its result is yielded. The map must have KeepFiles. Two inputs that create the same name are
	// ErrConflict.
	OutDir string
}

// ResultsWith is like Results, but yields each input with its result or its failure. An error is the last element.
func (r *MapRun) ResultsWith(ctx context.Context, o ResultOptions) iter.Seq2[InputResult, error] {
	return nil
}

// JobResultsWith is like JobResults, but yields each input with its result or its failure. An error is the last element.
func (c *Client) JobResultsWith(ctx context.Context, id string, o ResultOptions) iter.Seq2[InputResult, error] {
	return nil
}

// Err returns the *InputError of an input that has ended without a Value, and nil for any other one.
func (x InputResult) Err() error { return nil }

// SaveFiles waits until a task with KeepFiles has succeeded, and writes the files that it has created into a folder.
func (c *Client) SaveFiles(ctx context.Context, id, dir string) error { return errLater }

// Transfers counts the programs and files that a client has moved.
type Transfers struct {
	// ToSend is the number of bytes that the calls so far have to send. Sent is the part that the farm has,
	// whether it needed them or had them before.
	Sent, ToSend int64
	// SavedFiles and SavedBytes count the created files that the client has written into folders.
	SavedFiles, SavedBytes int64
}

// Transfers returns the present counts, for example for a progress bar. It makes no request.
func (c *Client) Transfers() Transfers { return Transfers{} }
