package cell

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// DeclKind is the kind of a declaration.
type DeclKind byte

// The kinds of declarations. The numbers are stored in namespaces, so they must not change.
const (
	KindType   DeclKind = 1
	KindFunc   DeclKind = 2
	KindMethod DeclKind = 3
	KindConst  DeclKind = 4
)

func (k DeclKind) String() string {
	switch k {
	case KindType:
		return "type"
	case KindFunc:
		return "func"
	case KindMethod:
		return "method"
	case KindConst:
		return "const"
	}
	return "kind " + strconv.Itoa(int(k))
}

// Decl is a top-level declaration of a namespace. It is immutable.
type Decl struct {
	Key     string // "f", "T", "T.M", or "A,B" for a group
	Kind    DeclKind
	Ordinal int // position in the order of declarations
	Source  string

	names     []string        // names in Key
	node      ast.Decl        // its positions belong to the compiler's file set
	mentioned map[string]bool // all identifiers in the declaration
}

// newDecl returns the description of a parsed declaration, or nil if it declares no name.
func newDecl(node ast.Decl, src string, ordinal int) *Decl {
	d := &Decl{Source: src, Ordinal: ordinal, node: node, mentioned: gosrc.Mentions(node)}
	switch decl := node.(type) {
	case *ast.FuncDecl:
		d.Kind, d.names = KindFunc, []string{decl.Name.Name}
		if decl.Recv != nil {
			d.Kind, d.names = KindMethod, []string{receiverName(decl) + "." + decl.Name.Name}
		}
	case *ast.GenDecl:
		for _, s := range decl.Specs {
			switch s := s.(type) {
			case *ast.TypeSpec:
				d.Kind = KindType
				d.names = append(d.names, s.Name.Name)
			case *ast.ValueSpec:
				d.Kind = KindConst
				for _, id := range s.Names {
					if id.Name != "_" {
						d.names = append(d.names, id.Name)
					}
				}
			}
		}
	}
	if len(d.names) == 0 {
		return nil
	}
	d.Key = strings.Join(d.names, ",")
	return d
}

// sourceStart is a line directive. It marks the place in a declaration from which lines and columns
// count.
const sourceStart = "/*line :1:1*/"

// bodyOrigin returns the position to which offsets in Source must be added to get positions in the
// body of a function. In a stored function literal (see Literal), parseDecl has inserted
// sourceStart before the body, which shifts these positions.
func (d *Decl) bodyOrigin() token.Pos {
	if IsLiteral(d.Key) { // it stores a function literal, and sourceStart precedes that
		return d.node.Pos() + token.Pos(len(sourceStart))
	}
	return d.node.Pos()
}

// parseDecl parses the source of d as a file that is named after its key, and returns the complete
// Decl. It returns an error if the source does not match the key and the kind.
func (c *Compiler) parseDecl(d Decl) (*Decl, error) {
	text := sourceStart + d.Source
	if IsLiteral(d.Key) { // the user wrote only the literal, so positions count from there
		before, literal, _ := strings.Cut(d.Source, literalReturn)
		text = before + literalReturn + sourceStart + literal
	}
	f, err := parser.ParseFile(c.fset, d.Key+"/"+BaseFile, "package main;"+text, parser.SkipObjectResolution)
	if err != nil {
		return nil, fmt.Errorf("declaration %s: %w", d.Key, err)
	}
	if len(f.Decls) != 1 {
		return nil, fmt.Errorf("declaration %s: %d declarations", d.Key, len(f.Decls))
	}
	parsed := newDecl(f.Decls[0], d.Source, d.Ordinal)
	if parsed == nil || parsed.Key != d.Key || parsed.Kind != d.Kind {
		return nil, fmt.Errorf("declaration %s: its source declares something else", d.Key)
	}
	return parsed, nil
}

// receiverName returns the name of a method's receiver type, or "?" if the receiver is invalid.
func receiverName(fd *ast.FuncDecl) string {
	if len(fd.Recv.List) == 0 {
		return "?"
	}
	return baseName(fd.Recv.List[0].Type)
}

// baseName returns the name in a type of the form T, *T or T[P], and "?" for other types.
func baseName(t ast.Expr) string {
	for {
		switch x := t.(type) {
		case *ast.StarExpr:
			t = x.X
		case *ast.IndexExpr:
			t = x.X
		case *ast.IndexListExpr:
			t = x.X
		case *ast.ParenExpr:
			t = x.X
		case *ast.Ident:
			return x.Name
		default:
			return "?"
		}
	}
}

// signature returns the source of a function declaration without its body.
func (d *Decl) signature() string {
	f, ok := d.node.(*ast.FuncDecl)
	if !ok || f.Body == nil {
		return d.Source
	}
	return d.Source[:f.Body.Pos()-f.Pos()]
}
