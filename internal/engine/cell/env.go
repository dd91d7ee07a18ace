package cell

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/internal/lower"
)

// Env holds the declarations, imports and variable types of a namespace: everything that the front
// end must know to check a cell. It is immutable; compiling a cell returns a new Env.
type Env struct {
	Imports map[string]string // local name → path
	Decls   []*Decl           // ordered by Ordinal
	Vars    map[string]string // name → type expression

	compiler            *Compiler
	byName              map[string]*Decl    // by declared name
	methods             map[string][]*Decl  // by type name
	varTypes            map[string]ast.Expr // parsed types of Vars, filled on demand
	hash                Hash
	types               *types.Package            // cached result of Types
	asImportedNamespace map[string]*types.Package // its types for cells that import it, by alias

	// lowered has an entry, by key, for each declaration whose body has been type-checked, so that
	// later cells can skip it. The entry has the code as rewritten for yaegi, and is empty for the
	// vm.
	lowered map[string]*lower.Code
}

// Hash identifies an Env or a definition by its content.
type Hash [16]byte

// Env returns the environment of a stored namespace. It uses only Key, Kind, Ordinal and Source of
// decls, and returns an error if a part does not parse.
func (c *Compiler) Env(imports map[string]string, decls []Decl, vars map[string]string) (*Env, error) {
	parsedDecls := make([]*Decl, 0, len(decls))
	for _, d := range decls {
		parsed, err := c.parseDecl(d)
		if err != nil {
			return nil, err
		}
		parsedDecls = append(parsedDecls, parsed)
	}
	for name, typeSource := range vars {
		if !token.IsIdentifier(name) {
			return nil, fmt.Errorf("variable %q: not an identifier", name)
		}
		if _, err := parser.ParseExpr(typeSource); err != nil {
			return nil, fmt.Errorf("type of variable %s: %w", name, err)
		}
	}
	return c.newEnv(maps.Clone(imports), parsedDecls, maps.Clone(vars)), nil
}

// newEnv returns an Env with its indexes and its hash. It keeps its arguments, and sorts decls.
func (c *Compiler) newEnv(imports map[string]string, decls []*Decl, vars map[string]string) *Env {
	if imports == nil {
		imports = map[string]string{}
	}
	if vars == nil {
		vars = map[string]string{}
	}
	slices.SortFunc(decls, func(a, b *Decl) int { return cmp.Or(a.Ordinal-b.Ordinal, strings.Compare(a.Key, b.Key)) })
	e := &Env{
		Imports: imports, Decls: decls, Vars: vars, compiler: c,
		byName: map[string]*Decl{}, methods: map[string][]*Decl{}, varTypes: map[string]ast.Expr{},
		lowered: map[string]*lower.Code{},
	}
	for _, d := range decls {
		for _, name := range d.names {
			e.byName[name] = d
		}
	}
	for _, d := range decls { // receiverType needs all of byName
		if d.Kind == KindMethod {
			t := e.receiverType(d)
			e.methods[t] = append(e.methods[t], d)
		}
	}
	e.hash = e.computeHash()
	return e
}

// emptyEnv returns the Env of a namespace without content.
func (c *Compiler) emptyEnv() *Env { return c.newEnv(nil, nil, nil) }

// computeHash hashes the imports, the declarations and the variables, with "" between these
// sections.
func (e *Env) computeHash() Hash {
	parts := make([]string, 0, 2*len(e.Imports)+2*len(e.Decls)+2*len(e.Vars)+2)
	for _, name := range slices.Sorted(maps.Keys(e.Imports)) {
		parts = append(parts, name, e.Imports[name])
	}
	parts = append(parts, "")
	for _, d := range e.Decls {
		parts = append(parts, d.Key, d.Source)
	}
	parts = append(parts, "")
	for _, name := range slices.Sorted(maps.Keys(e.Vars)) {
		parts = append(parts, name, e.Vars[name])
	}
	return gosrc.HashOf(parts...)
}

// receiverType returns the name of the type that has a method. The receiver may name it through
// aliases.
func (e *Env) receiverType(method *Decl) string {
	name, _, _ := strings.Cut(method.Key, ".")
	for range len(e.byName) { // a longer chain is a cycle, which the type checker reports
		next := e.aliasedName(name)
		if next == "" {
			break
		}
		name = next
	}
	return name
}

// aliasedName returns T if name is an alias of a declared type T or of *T, and otherwise "".
func (e *Env) aliasedName(name string) string {
	d := e.Find(name)
	if d == nil || d.Kind != KindType {
		return ""
	}
	for _, s := range d.node.(*ast.GenDecl).Specs {
		// Only an alias has a valid Assign, the position of its "=".
		if s := s.(*ast.TypeSpec); s.Name.Name == name && s.Assign.IsValid() && e.Find(baseName(s.Type)) != nil {
			return baseName(s.Type)
		}
	}
	return ""
}

// Hash returns the hash of the content.
func (e *Env) Hash() Hash { return e.hash }

// Find returns the declaration of name ("T.M" for a method), or nil.
func (e *Env) Find(name string) *Decl { return e.byName[name] }

// findKey returns the declaration with a key, or nil. The key of a group lists its names, as in
// "A,B".
func (e *Env) findKey(key string) *Decl {
	first, _, _ := strings.Cut(key, ",")
	if d := e.Find(first); d != nil && d.Key == key {
		return d
	}
	return nil
}

// varDecl returns a declaration of all variables, or nil if there are none.
func (e *Env) varDecl() ast.Decl {
	if len(e.Vars) == 0 {
		return nil
	}
	g := &ast.GenDecl{Tok: token.VAR, TokPos: e.compiler.generatedPos, Lparen: e.compiler.generatedPos, Rparen: e.compiler.generatedPos}
	for _, n := range slices.Sorted(maps.Keys(e.Vars)) {
		g.Specs = append(g.Specs, &ast.ValueSpec{Names: []*ast.Ident{ast.NewIdent(n)}, Type: e.varType(n)})
	}
	return g
}

// varTypePrefix begins the folder name for positions in the type of a variable.
const varTypePrefix = "the type of variable "

// varType returns the syntax tree of a variable's type.
func (e *Env) varType(name string) ast.Expr {
	if x := e.varTypes[name]; x != nil {
		return x
	}
	x, err := parser.ParseExprFrom(e.compiler.fset, varTypePrefix+name+"/"+BaseFile, e.Vars[name], parser.SkipObjectResolution)
	if err != nil { // Compiler.Env has parsed it successfully
		panic(fmt.Sprintf("cell: type of %s: %v", name, err))
	}
	e.varTypes[name] = x
	return x
}
