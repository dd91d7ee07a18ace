package namespace

import (
	"errors"
	"fmt"

	"farm/internal/engine/cell"
	"farm/internal/work/nsimport"
)

// Imports holds the namespaces that a run can use besides its own, by name. A namespace that does
// not exist has no items.
type Imports map[string]Items

// ItemName identifies an item among the namespaces of a run.
type ItemName struct{ Namespace, Key string }

// MissingValuesError is returned when code needs values that Run.Omitted lists. No code has run.
type MissingValuesError struct{ Items []ItemName }

func (e *MissingValuesError) Error() string {
	return fmt.Sprintf("the code needs %d large values", len(e.Items))
}

// ErrWait is returned when the code has called farm.Wait with a false condition.
var ErrWait = errors.New("the condition of farm.Wait is false")

// ImportedNamespaces returns the compiler's description of each namespace that the code imports.
// aliases has the names of these namespaces by their local names in the code, as cell.Env.Aliases
// returns them. envOf returns the declarations of a namespace.
func (im Imports) ImportedNamespaces(aliases map[string]string, envOf func(Items) (*cell.Env, error)) (map[string]cell.ImportedNamespace, error) {
	imported := make(map[string]cell.ImportedNamespace, len(im))
	for alias, name := range aliases {
		items, isAvailable := im[name]
		if !isAvailable { // the compiler reports it with a *cell.MissingImportsError
			continue
		}
		// A namespace with several aliases is loaded under the first one in sorted order.
		if earlier, ok := imported[name]; ok && earlier.Alias < alias {
			continue
		}
		switch engine, err := EngineOf(items); {
		case err != nil:
			return nil, fmt.Errorf("namespace %s: %w", name, err)
		case len(items) == 0:
			return nil, &CompileError{Msgs: []string{fmt.Sprintf("cannot import namespace %s: it does not exist or is empty", name)}}
		case engine != EngineVM:
			return nil, &CompileError{Msgs: []string{fmt.Sprintf("cannot import namespace %s: it uses the engine %s, and imports need vm", name, engine)}}
		}
		env, err := envOf(items)
		if err != nil {
			return nil, fmt.Errorf("namespace %s: %w", name, err)
		}
		imported[name] = cell.ImportedNamespace{Alias: alias, Env: env}
	}
	return imported, nil
}

// Compile compiles a cell for a namespace and its imports. It has the errors of Check.
func (im Imports) Compile(items Items, engine, src string) (*cell.Unit, error) {
	if limits := (Limits{}).WithDefaults(); len(src) > limits.Source {
		return nil, &LimitError{What: "source", Limit: int64(limits.Source), Got: int64(len(src))}
	}
	engine, err := ChooseEngine(items, engine)
	if err != nil {
		return nil, err
	}
	compiler := cell.NewCompilerFor(Target(engine))
	env, err := Env(compiler, items)
	if err != nil {
		return nil, err
	}
	if engine == EngineVM { // other engines refuse the import
		envOf := func(items Items) (*cell.Env, error) { return Env(compiler, items) }
		imported, err := im.ImportedNamespaces(env.Aliases(nsimport.List(src)), envOf)
		if err != nil {
			return nil, err
		}
		if err := compiler.SetImportedNamespaces(imported); err != nil {
			return nil, err
		}
	}
	return compiler.Compile(env, src)
}
