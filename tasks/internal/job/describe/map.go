// Package describe is the first stage of a job: it has the description that all later stages read,
// and the feed of its inputs.
package describe

import (
	"context"
	"encoding/json"
	"iter"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/payload"
)

// Limits of a batch, which is the inputs of one task. Package tasks exports and describes them.
const (
	MaxChunk      = 256
	MaxChunkBytes = 256 << 10
)

// Map is all that the later stages know about the wishes of the user. The fields without a comment
// are those of tasks.Map.
//
// Invariants: making a Map reads no input and no file, and sends no request. So it can contradict
// itself. No stage changes it, except for its Findings.
type Map struct {
	ID       string
	Inputs   iter.Seq2[json.RawMessage, error] // can be nil for a stage of a pipeline
	Kind     *kinds.Kind
	Findings *Findings // shared by all descriptions of one tasks.MapRun

	// Spec and Task have all that the farm needs to know. An option that only the farm reads is in
	// them, and nowhere else.
	Spec *api.JobSpec                     // without the parts that package check finds out
	Task func(Batch) (*api.Submit, error) // returns the submission of a batch, also without those parts

	// The options that decide what the client itself does.
	Options     taskopts.Values
	Program     *payload.Program
	Command     []string
	Shell, Bash bool
	Env, Args   map[string]string
	Here, Reuse bool
	Shared      map[string]string
	Files       map[string][]byte
	Grants      []string
	InputFiles  func(json.RawMessage) ([]string, error)
	InputDir    string
	Supplied    payload.Store
	Chunk       int
	Concurrency int
	StopAfter   int
	Speculate   *bool

	IgnoreChanges []string
	Compared      []string // the columns of the inputs that Reuse compares; nil: all

	// BeginFold gives the variables of the fold their initial values, unless the job has begun
	// before. source is the cell of the fold. BeginFold only submits a task for that, and the job
	// waits for the task. isNew reports whether the map has a fold and its job does not exist yet.
	BeginFold func(ctx context.Context, source string) (isNew bool, err error)

	GetsFiles  bool   // each input gets the files of an earlier job; package check sets it in a copy
	Detached   bool   // the client reads no results
	KeepInputs bool   // each result comes with its input
	OutDir     string // folder that gets the created files, or empty
}

// AsksToSpeculate reports whether the map turns second attempts of slow tasks on.
func (m *Map) AsksToSpeculate() bool { return m.Speculate != nil && *m.Speculate }

// Batch is the part of a task that differs within a map.
type Batch struct {
	First   uint64 // position of the first input
	Inputs  []json.RawMessage
	Command []string // the command line for the input, if the map has one
	Wait    bool     // the answer to the submission is the result
}

// HasFold reports whether the map has a fold.
func (m *Map) HasFold() bool { return m.Spec.FoldCall != "" }

// SingleInputs reports whether each input has a task of its own.
func (m *Map) SingleInputs() bool {
	choosesBatchSize := m.Chunk == 0
	hasFiles := m.Spec.GetKeepFiles() || m.InputFiles != nil || (m.GetsFiles && choosesBatchSize)
	return !m.Kind.Has(kinds.Batch) || hasFiles || m.Reuse || m.Spec.HasMembers() || m.Spec.GetPassFiles()
}
