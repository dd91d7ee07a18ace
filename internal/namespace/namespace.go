package namespace

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"farm/internal/value/arguments"
)

// This file has the data that the package's users exchange: the items of a namespace and their
// changes, the limits, and the description and result of a run. Package live carries out a run.

// Items is the durable form of a namespace. The package documentation describes keys and values.
// Copies share the values, so nobody may change a value in place.
type Items map[string][]byte

// Clone returns a copy of the map that shares the values.
func (it Items) Clone() Items {
	if it == nil {
		return Items{}
	}
	return maps.Clone(it)
}

// Delta is a change of a namespace: the items to set and the keys to delete.
type Delta struct {
	Put    map[string][]byte
	Delete []string // sorted, disjoint from Put
}

// Empty reports whether the delta changes nothing.
func (d Delta) Empty() bool { return len(d.Put) == 0 && len(d.Delete) == 0 }

// Size returns the number of bytes of all keys and values in the delta.
func (d Delta) Size() int {
	n := 0
	for k, v := range d.Put {
		n += len(k) + len(v)
	}
	for _, k := range d.Delete {
		n += len(k)
	}
	return n
}

// Apply applies the delta to items.
func (d Delta) Apply(items Items) {
	for _, k := range d.Delete {
		delete(items, k)
	}
	maps.Copy(items, d.Put)
}

// Diff returns the delta that turns from into to.
func Diff(from, to Items) Delta {
	var d Delta
	for k, v := range to {
		if old, ok := from[k]; !ok || !bytes.Equal(old, v) {
			d.put(k, v)
		}
	}
	for k := range from {
		if _, ok := to[k]; !ok {
			d.Delete = append(d.Delete, k)
		}
	}
	slices.Sort(d.Delete)
	return d
}

func (d *Delta) put(k string, v []byte) {
	if d.Put == nil {
		d.Put = map[string][]byte{}
	}
	d.Put[k] = v
}

// Default limits of a namespace and of one cell.
const (
	DefaultMaxSource    = 256 << 10 // bytes of source of one cell
	DefaultMaxVariables = 10_000    // variables of a namespace
	DefaultMaxDecls     = 2_000     // declarations of a namespace
	DefaultMaxValue     = 513 << 20 // encoded bytes of one variable, or of several that share memory: 512 MiB of data with its types
	DefaultMaxDelta     = 1 << 30   // encoded bytes of one delta
	DefaultMaxResult    = 64 << 20  // bytes of a result's JSON
	DefaultMaxInputs    = 100_000   // inputs of one run
)

// Upper bounds for the fields of Limits.
const (
	MaxValueBytes = DefaultMaxValue // upper bound of Limits.Value
	MaxDeltaBytes = DefaultMaxDelta // upper bound of Limits.Delta
)

// Limits restricts a run and the namespace that it leaves behind. A zero field means the default.
type Limits struct {
	Source    int // bytes of source of one cell
	Variables int // variables of a namespace
	Decls     int // declarations of a namespace
	Value     int // encoded bytes of one variable, or of several that share memory
	Delta     int // encoded bytes of one delta
	Result    int // bytes of a result's JSON; a larger result has no JSON
	Inputs    int // inputs of one run
}

// WithDefaults returns the limits with defaults for zero fields, reduced to the upper bounds.
func (l Limits) WithDefaults() Limits {
	setDefault := func(field *int, value int) {
		if *field <= 0 {
			*field = value
		}
	}
	setDefault(&l.Source, DefaultMaxSource)
	setDefault(&l.Variables, DefaultMaxVariables)
	setDefault(&l.Decls, DefaultMaxDecls)
	setDefault(&l.Value, DefaultMaxValue)
	setDefault(&l.Delta, DefaultMaxDelta)
	setDefault(&l.Result, DefaultMaxResult)
	setDefault(&l.Inputs, DefaultMaxInputs)
	l.Value, l.Delta = min(l.Value, MaxValueBytes), min(l.Delta, MaxDeltaBytes)
	return l
}

// TaskInfo describes the running task to its cell, which reads it with package "farm".
type TaskInfo struct {
	ID        string            `json:"id"`
	Namespace string            `json:"namespace,omitempty"` // empty in a private namespace
	Attempt   int               `json:"attempt"`             // the first attempt is 1
	Job       string            `json:"job,omitempty"`       // ID of the task's job
	Args      map[string]string `json:"args,omitempty"`
	Files     map[string][]byte `json:"files,omitempty"` // content by file name
	// Results has the results of the tasks that this task depends on, by task ID.
	Results map[string]TaskResult `json:"results,omitempty"`
	// CPUs and Memory are the amounts that the task has requested; Memory is in bytes. Resources
	// has the attempt's units of each counted resource.
	CPUs      int                 `json:"cpus,omitempty"`
	Memory    int64               `json:"memory,omitempty"`
	Resources map[string][]string `json:"resources,omitempty"`
	// SubtaskBase replaces ID in the IDs of subtasks, unless it is empty.
	SubtaskBase string `json:"subtask_base,omitempty"`
	// RunAt is the Unix time in nanoseconds at which a user has run the task's schedule, or 0.
	RunAt int64 `json:"run_at,omitempty"`
	// Round, Group and Position are the results of farm.Round and farm.Group. Round is 0 unless the
	// task belongs to a step of a loop.
	Round    int      `json:"round,omitempty"`
	Group    []string `json:"group,omitempty"`
	Position int      `json:"position,omitempty"`
}

// TaskResult is the result of a finished task.
type TaskResult struct {
	JSON    json.RawMessage `json:"json,omitempty"`
	Missing string          `json:"missing,omitempty"` // reason why the result has no JSON
	Type    string          `json:"type,omitempty"`    // "command output" for the result of a command
}

// Run describes one execution in a live namespace: a cell, or calls of a function.
type Run struct {
	Task TaskInfo `json:"task"`
	// Source is the cell to run.
	Source string `json:"source,omitempty"`
	// Call names a function of the namespace or of Source. If it is set, the run executes Source
	// and then calls the function once for each input.
	Call string `json:"call,omitempty"`
	// Inputs has one JSON value for each call: a value for the function's single parameter, or an
	// array with one element for each of several parameters. A function without parameters is
	// called once per input, and once if there are no inputs.
	Inputs []json.RawMessage `json:"inputs,omitempty"`
	// Encoded holds the encoded values (see package codec) of inputs that are results of another
	// run. An element is empty if the JSON is exact. InputType is the Go type of these results.
	Encoded   [][]byte `json:"encoded,omitempty"`
	InputType string   `json:"inputType,omitempty"`
	// Stage, unless it is nil, means that Inputs are no JSON, but the results of earlier jobs in a
	// pipeline, packed by package arguments.
	Stage *arguments.Stage `json:"-"`
	// Message means that the run delivers a message. It makes one call, whose arguments are Inputs
	// and Encoded.
	Message bool `json:"message,omitempty"`
	// Strict refuses inputs with unknown fields or with arrays of another length than the
	// parameter's type.
	Strict bool `json:"strict,omitempty"`
	// Fit adapts the inputs to the parameters of the function, so that the key unit_price fills the
	// field UnitPrice.
	Fit bool `json:"fit,omitempty"`
	// Fold means that the results become inputs of a fold. So a result whose JSON is not exact is
	// also returned as CallResult.Encoded.
	Fold bool `json:"fold,omitempty"`
	// Last means that the function is a fold. Its inputs are results, and only the result of its last
	// call is kept. With NeedsKeys, an input must have a key for each field that is not optional.
	Last      bool `json:"last,omitempty"`
	NeedsKeys bool `json:"needsKeys,omitempty"`
	// Lean lets the run return RunResult.LeanResults, which take much less memory.
	Lean bool `json:"lean,omitempty"`
	// YieldAfter, unless it is 0, lets the run end between two inputs when the calls have taken
	// this long. It then has results only for the first inputs.
	YieldAfter time.Duration `json:"yieldAfter,omitempty"`
	// Engine names the engine to use. If it is empty, the namespace decides. The run fails with
	// *EngineError if the namespace already uses another engine.
	Engine string `json:"engine,omitempty"`
	// Discard restores the namespace to its state before the run.
	Discard bool `json:"discard,omitempty"`
	// Imports holds the other namespaces that the code can use. Discard does not apply to them.
	Imports Imports `json:"imports,omitempty"`
	// Omitted lists the variables of which the items contain only the beginning, because they are
	// large. The beginning must include the types of the value.
	Omitted []ItemName `json:"omitted,omitempty"`
}

// RunResult is the result of a successful run.
type RunResult struct {
	// Value is the encoded value (see package codec) of the cell's last expression. It is nil if
	// the cell has no such value or if the value cannot be encoded, as with functions and
	// channels.
	Value []byte `json:"value,omitempty"`
	// Exact is the encoded value for a client in Go. It is set only if JSON lacks a part of the
	// value.
	Exact []byte `json:"exact,omitempty"`
	// JSON is the value as encoding/json writes it.
	JSON json.RawMessage `json:"json,omitempty"`
	// Missing explains why a value has no JSON: the JSON is too large, or the value contains
	// itself. Shown is then a shortened form for people.
	Missing string          `json:"missing,omitempty"`
	Shown   json.RawMessage `json:"shown,omitempty"`
	// Display is the value for people if JSON hides a part of it; see valuejson.Display.
	Display string `json:"display,omitempty"`
	// Type is the static type of the last expression: "(int, error)" for several values, empty
	// for none.
	Type string `json:"type,omitempty"`
	// Delta is the change of the namespace. The live namespace already contains it.
	Delta Delta `json:"delta"`
	// Imported has the changes of imported namespaces, by name.
	Imported map[string]Delta `json:"imported,omitempty"`
	// Results has one entry for each input of a Call. ResultType is the Go type of the results if
	// the function returns a single result.
	Results    []CallResult `json:"results,omitempty"`
	ResultType string       `json:"resultType,omitempty"`
	// LeanResults replaces Results if Run.Lean is set, and each result has nothing but its JSON.
	LeanResults [][]byte `json:"leanResults,omitempty"`
	// Submissions are the tasks that the code submitted, in order. The caller must apply them
	// together with Delta, or neither.
	Submissions []Submission `json:"submissions,omitempty"`
	// VotesToStop reports whether the code has called farm.VoteToStop.
	VotesToStop bool `json:"votesToStop,omitempty"`
}

// CallResult is the outcome of one call. If Run.Discard is set, a failed call sets Error and the
// other calls still run. Otherwise the first failure fails the run.
type CallResult struct {
	JSON json.RawMessage `json:"json,omitempty"`
	// Encoded is the encoded result, if Run.Fold is set and JSON is not exact.
	Encoded []byte `json:"encoded,omitempty"`
	// Exact is like RunResult.Exact. It is empty if Encoded is set.
	Exact   []byte `json:"exact,omitempty"`
	Missing string `json:"missing,omitempty"` // reason why a result has no JSON, or why its JSON lacks data
	Error   string `json:"error,omitempty"`
}
