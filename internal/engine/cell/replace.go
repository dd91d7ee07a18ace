package cell

import (
	"errors"
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// replaceMark begins the last line of a replacing cell, which is a result of Replacing. Stored tasks
// contain the mark, so it never changes.
const replaceMark = "\n//farm:replace"

// maxStaleRounds limits the length of a chain of declarations in which each becomes invalid only
// through the removal of the preceding one.
const maxStaleRounds = 100

// Replacing returns a cell that runs src as a notebook does. If src changes a declaration, the cell
// removes the declarations and variables of earlier cells that no longer fit it, where src alone
// would be refused. It also removes the named variables.
func Replacing(src string, vars ...string) string {
	src, earlier, _ := CutReplacing(src)
	return src + strings.Join(slices.Concat([]string{replaceMark}, earlier, vars), " ")
}

// CutReplacing returns the arguments of Replacing, and reports whether Replacing has made the cell.
func CutReplacing(cell string) (src string, vars []string, ok bool) {
	at := strings.LastIndexByte(cell, '\n')
	names, ok := strings.CutPrefix(cell[max(at, 0):], replaceMark)
	if !ok || (names != "" && names[0] != ' ') {
		return cell, nil, false
	}
	return cell[:at], strings.Fields(names), true
}

// staleError is the error of a replacing cell after which parts of earlier cells do not compile.
type staleError struct {
	error
	parts     []string        // keys of these declarations, and names of these variables
	mentioned map[string]bool // identifiers in the cell
}

// markStale turns err, which describes the given errors of the type checker, into a *staleError if
// the cell is a replacing one and some of the errors are in declarations or variables of earlier
// cells.
func (cc *checkedCell) markStale(err error, typeErrs []types.Error) error {
	if _, ok := errors.AsType[*SourceError](err); !ok || !cc.replacing {
		return err
	}
	decls, vars := cc.after.faultyParts(typeErrs)
	// A stored function literal that captures a redeclared variable has got a new declaration. If
	// that one has errors, the earlier one must go.
	for old, replacement := range cc.recaptured {
		if slices.Contains(decls, replacement.Name) {
			decls = append(decls, old)
		}
	}
	stale := &staleError{error: err, mentioned: gosrc.Mentions(&ast.BlockStmt{List: cc.stmts})}
	for _, d := range cc.after.Decls {
		if cc.declares(d.Key) {
			maps.Copy(stale.mentioned, d.mentioned)
		}
	}
	// Only what earlier cells have declared can be stale. Errors in this cell's parts are its own.
	stale.parts = slices.Concat(
		slices.DeleteFunc(decls, func(key string) bool { return cc.declares(key) || cc.before.findKey(key) == nil }),
		slices.DeleteFunc(vars, func(name string) bool { return cc.topVarIdents[name] != nil || cc.before.Vars[name] == "" }))
	if len(stale.parts) == 0 {
		return err
	}
	return stale
}

// declares reports whether the cell contains a declaration, even an unchanged one.
func (pc *parsedCell) declares(key string) bool {
	_, ok := pc.compiler.declaredAt[key+"/"+BaseFile]
	return ok
}

// compileReplacing compiles a cell without the given variables, and without everything that it
// makes invalid. It compiles the cell repeatedly, and each time removes the parts of earlier cells
// that had errors.
func (c *Compiler) compileReplacing(env *Env, src string, vars, alsoTouched []string) (*Unit, error) {
	removed := map[string]bool{}
	for _, name := range vars {
		if env.Vars[name] != "" { // the variable exists
			removed[name] = true
		}
	}
	var firstStale *staleError
	for range maxStaleRounds {
		pc := c.newParsedCell(env.without(removed), alsoTouched)
		pc.replacing, pc.replaced = true, maps.Clone(removed)
		u, err := pc.compile(src)
		stale, isStale := errors.AsType[*staleError](err)
		switch {
		case err == nil:
			u.setBefore(env)
			return u, nil
		case !isStale && firstStale != nil && mentionsAny(firstStale.mentioned, removed):
			// The cell uses a part that an earlier round has removed. The first error says why.
			return nil, firstStale.error
		case !isStale:
			return nil, err
		case firstStale == nil:
			firstStale = stale
		}
		for _, part := range stale.parts {
			removed[part] = true
		}
	}
	return nil, firstStale.error
}

// mentionsAny reports whether the identifiers include a name that one of the parts declares.
func mentionsAny(identifiers, parts map[string]bool) bool {
	for key := range parts {
		// The key "T.M" declares M, and "A,B" declares A and B.
		for name := range strings.SplitSeq(key[strings.IndexByte(key, '.')+1:], ",") {
			if identifiers[name] {
				return true
			}
		}
	}
	return false
}

// setBefore sets Unit.Before to the whole namespace env, after the unit was compiled against a
// namespace without the removed parts. Stored values can depend on the types and methods that are
// gone, so these count as changes of types.
func (u *Unit) setBefore(env *Env) {
	u.Before = env
	for _, d := range env.Decls {
		if d.Kind != KindType && d.Kind != KindMethod {
			continue
		}
		for _, n := range d.names {
			typeName, _, _ := strings.Cut(n, ".")
			if u.Env.Find(n) == nil && u.TypeChanges[typeName] == "" {
				u.TypeChanges[typeName] = "1:1" // the type has no position in the cell
			}
		}
	}
}
