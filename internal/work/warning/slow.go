package warning

import (
	"fmt"

	"farm/internal/base/wire/changes"
)

// This file tells users why a task has loaded or encoded a whole large variable, and suggests a
// remedy.
//
// The process of a task records each such load or encoding, a slow step, as a changes.Whole. Its
// worker adds why the process lacked a value, and puts the records into the outcome. The leader
// counts them in a [SlowWatch], and gives one task a notice if they repeat. The scheduler never
// reads an outcome, so none of this depends on the feature level.

// The causes of a load that a worker or the leader knows. They replace changes.Decoded.
const (
	SlowArrived     changes.Cause = "arrived"
	SlowMoved       changes.Cause = "moved"
	SlowChanged     changes.Cause = "changed"
	SlowNewProcess  changes.Cause = "process"
	SlowMemory      changes.Cause = "memory"
	SlowTransaction changes.Cause = "transaction"
)

// explanation has the words for a cause.
type explanation struct {
	verb, reason string
	remedy       string // empty if the slow step is necessary or amortised, so that it deserves no warning
}

// The verbs of explanations.
const (
	loaded  = "loaded"
	encoded = "encoded"
)

var explanations = map[changes.Cause]explanation{
	SlowArrived: {loaded, "the worker did not have the namespace",
		"give the workers more slots and memory, or keep the tasks on one worker with --label"},
	SlowMoved: {loaded, "the namespace has moved to another worker",
		"give the workers more slots, or keep the tasks on one worker with --label"},
	SlowChanged: {loaded, "it was changed outside the worker's process", ""},
	SlowNewProcess: {loaded, "the namespace has got another process",
		"give all its tasks the same code, options and token, and let none of them crash or time out"},
	SlowMemory: {loaded, "the last process of the namespace has ended to free memory",
		"give the workers more memory, or divide the namespace"},
	SlowTransaction: {loaded, "a task that uses several namespaces keeps no values",
		"run the code in the namespace of the variable without imports, for example with farm.Send"},
	changes.Decoded: {loaded, "the process had discarded the value, as it does after a failure",
		"let a task fail before it changes the variable, or return the problem as a value, and keep the caches of methods in the receiver itself"},

	changes.Fresh: {encoded, "it is new, or much of it was replaced", ""},
	changes.Reshaped: {encoded, "it has pointers as keys, began or ceased to share memory with another variable, or lost a type in an interface",
		"use numbers or strings as keys, and keep a key instead of a pointer into another variable, or put both variables into one struct"},
	changes.HiddenState: {encoded, "farm cannot see the changes inside some of its values, such as a big.Float, a function or a type that stores itself",
		"store plain data, keep a big.Int or big.Rat behind a pointer, or divide the namespace"},
	changes.UntrackedMap: {encoded, "farm cannot tell which entries of its map have changed",
		"use integers, strings or structs of them as keys, and build programs with a Go version that this farm supports"},
	changes.EarlierRelease: {encoded, "its pointers, slices or maps have changed in a farm with a lower feature level or with workers of an earlier release",
		"upgrade all nodes and workers"},
	changes.Untracked: {encoded, "the engine yaegi cannot track the changes of interfaces",
		"use the engine vm, or a type without interfaces"},
}

// DescribeSlowStep returns a sentence about a slow step. size is the size of the variable in words.
// The cause can come from a later release.
func DescribeSlowStep(variable, size string, cause changes.Cause) string {
	words, known := explanations[cause]
	if !known {
		return fmt.Sprintf("loaded or encoded all of %s (%s), with the cause %q", variable, size, cause)
	}
	return fmt.Sprintf("%s all of %s (%s), because %s", words.verb, variable, size, words.reason)
}
