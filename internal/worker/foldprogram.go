package worker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace"
)

// A fold combines the results of a job in a namespace, in several tasks. Each of these tasks brings
// the whole source of the fold program. Running that source again would reset the variables with
// the partial result, so this file finds the part that the namespace still lacks.

// foldProgram lists the declarations of a fold program.
type foldProgram struct {
	imports map[string]string // paths by local name
	decls   map[string]string // sources by item key
	order   []string          // keys of decls in the order of the source
	vars    []string          // names of the variables
}

// missingSource returns the part of the fold program that must run before its function is
// called. This is nothing if the namespace already contains the program, and the whole
// program if the namespace has none of its variables. Otherwise it is only the
// declarations, so that existing variables keep their values.
func (e *liveEngine) missingSource(req *request, program *foldProgram) string {
	if e.loadedFold == req.source {
		return ""
	}
	// A program that does not compile alone has no analysis. It runs in the namespace, which then
	// reports its errors.
	if program == nil {
		if e.isDeclared(req.call) {
			return ""
		}
		return req.source
	}
	decls, err := namespace.Declarations(e.namespace.Items())
	if err != nil {
		return req.source
	}
	// unchanged counts the declarations and imports that the namespace has with the same source.
	// presentDecls counts the declarations that it has with any source.
	unchanged, presentDecls := 0, 0
	for _, decl := range decls {
		src, declared := program.decls[decl.Key]
		if decl.Kind == "import" {
			src, declared = program.imports[decl.Key]
		}
		if declared && src == decl.Source {
			unchanged++
		}
		if declared && decl.Kind != "import" {
			presentDecls++
		}
	}
	presentVars := 0
	for _, v := range program.vars {
		if e.isDeclared(v) {
			presentVars++
		}
	}
	switch {
	case unchanged == len(program.decls)+len(program.imports) && presentVars == len(program.vars):
		return ""
	case presentVars == 0 && (len(program.vars) > 0 || presentDecls == 0):
		// Nothing of the program has run here. If it has no variables, its declarations show that.
		return req.source
	}
	return program.declarations()
}

// declarations returns the source of the program without its variables and statements.
func (p *foldProgram) declarations() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.imports)) {
		fmt.Fprintf(&b, "import %s %q\n", name, p.imports[name])
	}
	for _, k := range p.order {
		b.WriteString(p.decls[k])
		b.WriteByte('\n')
	}
	return b.String()
}

// analyseFold returns the declarations of the fold program. It returns nil if the program does
// not compile without the namespace, and an error if it needs other namespaces first.
func (e *liveEngine) analyseFold(req *request) (*foldProgram, error) {
	source := req.source
	if program, ok := e.programs[source]; ok {
		return program, nil
	}
	if len(e.programs) >= maxPrograms {
		clear(e.programs)
	}
	engine, err := namespace.ChooseEngine(e.namespace.Items(), e.engineFor(req))
	var unit *cell.Unit
	if err == nil {
		unit, err = req.imports.Compile(nil, engine, source)
	}
	if _, ok := errors.AsType[*cell.MissingImportsError](err); ok {
		return nil, err
	}
	if unit == nil { // it does not compile alone
		if len(req.imports) == 0 { // with imported namespaces, a later analysis can differ
			e.programs[source] = nil
		}
		return nil, nil
	}
	program := &foldProgram{imports: unit.Env.Imports, decls: map[string]string{}, vars: slices.Sorted(maps.Keys(unit.Env.Vars))}
	for _, d := range unit.Env.Decls {
		program.decls[d.Key] = d.Source
		program.order = append(program.order, d.Key)
	}
	e.programs[source] = program
	return program, nil
}
