package namespace

import (
	"fmt"

	"farm/internal/engine/cell"
)

// Check compiles cell src for the namespace without running it. It returns the errors that a run
// would report before it starts: *CompileError, *NotAllowedError, *LimitError, *EngineError and
// *MissingImportsError. The result can change when the namespace changes.
//
// The source may be hostile: it can make the compiler use much time and memory. Call Check in a
// process that may fail.
func Check(items Items, src string) error { return CheckForEngine(items, "", src) }

// CheckForEngine is Check for a run that requests an engine. An empty engine leaves the choice to
// the namespace.
func CheckForEngine(items Items, engine, src string) error {
	_, err := Imports(nil).Compile(items, engine, src) // no other namespace is available
	return err
}

// Env returns the namespace's imports, declarations and variable types in the form that the
// compiler needs. It returns ErrCorrupt for malformed items or source.
func Env(c *cell.Compiler, items Items) (*cell.Env, error) {
	parsed, err := parseItems(items)
	if err != nil {
		return nil, err
	}
	env, err := c.Env(parsed.imports, parsed.decls, parsed.vars)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return env, nil
}
