package taskopts

import (
	"context"
	"fmt"
	"os"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// This file has the setting FARM_ENGINE, which chooses the engine of new work.
//
// A client cannot decide whether a namespace is new, because another client can create it at any
// moment. So each request carries the setting as its default engine, beside an explicit engine. The
// default engine applies only if the namespace is empty when the request takes effect: the worker
// decides that for a cell, and the leader for a request that sets a variable.
//
// Setting a variable gives no engine to an object of a deployment. yaegi refuses some types, such
// as "type Tree map[string]Tree", so all methods of an object with such a field would fail for
// ever.

// EngineVariable is the environment variable of the setting.
const EngineVariable = "FARM_ENGINE"

// EngineFromEnvironment returns the default engine for requests. It returns "" for the vm, because
// a request without an engine gets the vm.
func EngineFromEnvironment() (string, error) {
	switch name := os.Getenv(EngineVariable); name {
	case "", "vm", "ssa": // "ssa" is another name of the vm
		return "", nil
	case "yaegi":
		return name, nil
	default:
		return "", fmt.Errorf("%s=%.100q is unknown: the engines are vm and yaegi", EngineVariable, name)
	}
}

// ConfiguredEngine is EngineFromEnvironment for the command, which has refused a wrong value at its
// start.
func ConfiguredEngine() string {
	name, _ := EngineFromEnvironment()
	return name
}

// ChooseEngine returns the engine that a cell requests. items is the number of items in the cell's
// namespace: only an empty namespace gets the default engine. The result "" leaves the choice to
// the namespace.
func ChooseEngine(explicit, defaultEngine string, items int) string {
	if explicit == "" && items == 0 {
		return defaultEngine
	}
	return explicit
}

// RunsCell reports whether an engine runs a submission, which can be nil. Calls of a cell's
// functions count too, because their subtasks inherit the default engine.
func RunsCell(submit *api.Submit) bool {
	work := submit.GetWork()
	if work == nil || kinds.Of(submit.Kind, work.Handler).Name != kinds.Cell {
		return false
	}
	target := kinds.Target{Call: work.Call, HasOtherCode: work.Source != "", InNamespace: submit.Namespace != "", InJob: submit.Job != ""}
	return !kinds.CallsMethod(target)
}

type followsKey struct{}

// FollowingEngine returns a context with which tasks.Dial creates a client that obeys
// FARM_ENGINE. Other clients ignore it, so the environment of a node does not change the work of
// its HTTP API.
func FollowingEngine(ctx context.Context) context.Context {
	return context.WithValue(ctx, followsKey{}, true)
}

// EngineOfClient returns the default engine of a client that is dialed with ctx.
func EngineOfClient(ctx context.Context) (string, error) {
	if ctx.Value(followsKey{}) == nil {
		return "", nil
	}
	return EngineFromEnvironment()
}
