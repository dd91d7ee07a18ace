// Package lower turns a type-checked cell into source that the engine yaegi executes correctly, or
// refuses the cell. The steps are:
//
//  1. Replace generic declarations by one instance for each list of type arguments (specializer).
//  2. Rewrite ("lower") code that yaegi executes wrongly, or refuse it (lowerer). Each construct
//     has its own file.
//  3. Print the declarations that the cell reaches, and one function with its statements
//     (sourceEmitter).
//
// Package lower never runs code and does not link the interpreter, because client programs check
// cells too. It sees a namespace only through Cell.
//
// # Terms
//
// Yaegi is an interpreter for Go with many known faults, and almost every function here works
// around one of them. "Yaegi would …" in a comment describes what happens without the rewrite.
//
//   - Compiled code is the Go code in farm's binary that a cell calls, such as package fmt.
//   - The host is a compiled package of helpers that lowered code calls as __host.F. The engine
//     provides it (see [HostPath]).
//   - A generated function, or helper, is source text that this package adds to the cell.
//   - An interface of the cell has methods, and the user's code declares it. A standard interface
//     has methods and comes from compiled code, such as error. An empty interface is any.
//   - The form of a type is all that yaegi keeps of it at run time: its structure, without a name
//     or methods. After "type C int", the types C and int have the same form.
//   - A tag is the name of a type, which the host attaches to a value that enters an empty
//     interface, so that the value can be told from others of the same form.
//   - A box is the struct in which yaegi keeps a value with methods inside an interface.
//   - A doubt is a check at run time. The host examines an operand, and refuses the cell if the
//     result depends on a name or a method that was lost. So a cell fails rather than gives a
//     wrong result.
//   - An instance is the copy of a generic declaration for one list of type arguments.
//   - A temporary is a new variable that lowering adds to hold an intermediate value.
package lower

import (
	"go/ast"
	"go/token"
	"go/types"

	"farm/internal/engine/internal/gosrc"
)

// Cell is a cell after the type check, with its namespace as it will be after the cell.
type Cell struct {
	Number        int    // unique among the cells of an engine
	Func          string // name of the function that runs the cell
	GeneratedFile string // file name in the positions of that function

	Imports  map[string]string // local name → path
	Decls    []*Decl           // in the order of their declaration
	VarTypes map[string]string // all variables: name → type expression
	// Cache holds lowered declarations, by key. It must have each declaration that the cell reaches
	// and that is not marked for rewriting. Rewrite adds those that later cells can use.
	Cache map[string]*Code

	Stmts    *ast.FuncDecl   // function made of the statements
	RunOnce  []*ast.FuncDecl // main and init functions
	Trailing ast.Expr        // final expression, or nil
	Program  bool            // whether the cell is a whole program
	Vars     []Var           // variables that the cell may use
	Out      []Var           // variables that receive the values of Trailing

	Fset  *token.FileSet
	NoPos token.Pos // position of generated nodes
	File  *ast.File // everything that was type-checked
	Pkg   *types.Package
	Info  *types.Info
	// Check type-checks another file in the same way as File.
	Check func(*ast.File) (*types.Package, *types.Info, []types.Error)
}

// Decl is a top-level declaration of the namespace.
type Decl struct {
	Key     string   // "f", "T", "T.M", or "A,B" for a group
	Names   []string // names in Key
	Source  string
	Node    ast.Decl
	Reached bool // whether the cell can use the declaration
	Rewrite bool // whether it needs lowering; Node is a type-checked copy then
}

func (d *Decl) isGeneric() bool { return gosrc.IsGeneric(d.Node) }

// Var is a variable and its exact static type.
type Var struct {
	Name string
	Type types.Type
	Expr string // source of the type, valid in the namespace
}

// Code is a declaration after lowering.
type Code struct {
	code    string
	imports map[string]string
}

// Unit is the source of a cell for yaegi.
type Unit struct {
	Code string // source of Cell.Func
	Defs []Def  // everything that Code needs, in loading order
	// Tagged has the types whose values the code puts into empty interfaces, by the names in their
	// tags.
	Tagged map[string][]types.Type
}

// Def is a function, a type with its methods, a group of constants, a variable or an import.
// Definitions with the same key and hash are equal.
type Def struct {
	Key        string
	Hash       [16]byte
	ImportPath string // path of an import; its local name is Key
	Code       string // empty for an import
}

// RefusedError reports a construct that yaegi executes wrongly and that has no replacement.
type RefusedError struct {
	What string // for example "goto into a loop"
	Why  string // the reason, if possible with a remedy
	Pos  token.Pos
}

func (e *RefusedError) Error() string { return e.What + ": " + e.Why }

// Rewrite returns the source of a cell for yaegi, or a *RefusedError. It modifies the functions of
// c and the declarations that are marked for rewriting.
func Rewrite(c Cell) (Unit, error) { return newSourceEmitter(c).emit() }
