package gobuild

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"farm/internal/base/userpackage"
)

// A fold combines the results of a job. It always runs as a cell, also if the job's function is in
// a compiled program. This file cuts the fold's function and the declarations that it needs out of
// the user's package, and joins them into the text of one cell. needs.go finds these declarations,
// Package.obstacle refuses those that a cell cannot contain, and cellWriter writes the text.
// Fold.Locate maps the positions in the cell's errors back to the user's files.

// Fold is a cell with a function of the user's package, and with the declarations that it needs.
type Fold struct {
	// Text is the cell. It stays the same when other declarations of the package change.
	Text string

	pieces []piece // in the order of Text
}

// piece is an import or a declaration in a cell.
type piece struct {
	line   int            // in the cell
	origin token.Position // of its first character; for an import, of the first use
	title  string         // name of a declaration; empty for an import
	reason string         // why the fold needs it
}

// FoldSource is like Package.Fold, but returns only the text of the cell.
func (p *Package) FoldSource(ctx context.Context, name string) (string, error) {
	f, err := p.Fold(ctx, name)
	if err != nil {
		return "", err
	}
	return f.Text, nil
}

// Fold returns the cell for a fold with this function. It refuses what a cell cannot express, such
// as the import of another module. The caller checks the other rules of cells.
func (p *Package) Fold(ctx context.Context, name string) (*Fold, error) {
	needed, err := p.needsOf(ctx, name)
	if err != nil {
		return nil, err
	}
	needed.addInitializers()
	for _, d := range needed.list {
		if pos, obstacle := p.obstacle(needed.graph, d); obstacle != "" {
			if err := p.Check(ctx); err != nil { // the compiler's errors can be the cause
				return nil, err
			}
			return nil, fmt.Errorf("%s: the fold %s runs as a cell, which %s%s", p.Fset.Position(pos), name, obstacle, needed.reason(d))
		}
	}
	w := newCellWriter(p, needed)
	w.text = append(w.text, "package main\n"...) // in a whole program, a cell initializes variables as Go does
	w.writeImports()
	for _, d := range needed.all {
		if needed.has(d) {
			w.writeDecl(d)
		}
	}
	return &Fold{Text: string(w.text) + "\nfunc main() {}\n", pieces: w.pieces}, nil
}

func (p *Package) needsOf(ctx context.Context, name string) (*needs, error) {
	if err := p.CheckCall(ctx, name); err != nil {
		return nil, err
	}
	g, err := p.newGraph(ctx)
	if err != nil {
		return nil, err
	}
	return g.needsOf(g.byName[cmp.Or(name, "main")]), nil
}

// obstacle describes what keeps a declaration out of a cell, or returns "". The text completes the
// sentence "the fold runs as a cell, which …".
func (p *Package) obstacle(g *graph, d *decl) (token.Pos, string) {
	for _, use := range g.usesOf(d).imports {
		isGonum := strings.HasPrefix(use.path, "gonum.org/v1/gonum/")
		if !g.packages[use.path].Standard && !isGonum && userpackage.ImportInCell(use.path) != "farm/coord" {
			return use.Pos(), fmt.Sprintf("cannot import %s: cells have only the standard library and gonum. Declare what the fold needs in %s, or use the package in the function of the map", use.path, p.Dir)
		}
	}
	// A function has no body if farm could not parse it, or if it is written in assembly.
	if fn := d.function(); (fn != nil && fn.Body == nil) || !d.parses() {
		_, node := d.extent()
		return node.Pos(), fmt.Sprintf("cannot contain %s: it is not written in a version of Go that cells support", d.title())
	}
	// The checks after this one concern only variables. Other declarations end here, also with "".
	if pos, what := p.olderMeaning(g, d); what != "" || !d.is(token.VAR) {
		return pos, what
	}
	// A variable can get its value from the build, which a cell lacks.
	spec := d.node.(*ast.GenDecl).Specs[0].(*ast.ValueSpec)
	for _, group := range d.file.Syntax.Comments {
		for _, c := range group.List {
			if strings.HasPrefix(c.Text, "//go:embed") && d.isNextAfter(c.Pos()) {
				return spec.Pos(), fmt.Sprintf("cannot embed files, as the variable %s does: write the content as a constant", d.title())
			}
		}
	}
	flags := strings.Join(p.tool.flag("ldflags"), " ")
	for _, name := range d.names {
		if strings.Contains(flags, "main."+name+"=") || strings.Contains(flags, p.Path+"."+name+"=") {
			return spec.Pos(), fmt.Sprintf("does not get the value that -ldflags gives to %s: pass it with --arg", name)
		}
	}
	return token.NoPos, ""
}

// isNextAfter reports whether a variable is the first declaration after a position in its file.
func (d *decl) isNextAfter(pos token.Pos) bool {
	spec := d.node.(*ast.GenDecl).Specs[0]
	if i := slices.Index(d.group.Specs, spec); i > 0 {
		return d.group.Specs[i-1].End() <= pos && pos < spec.Pos()
	}
	decls := d.file.Syntax.Decls
	i := slices.Index(decls, ast.Decl(d.group))
	return pos < spec.Pos() && (i == 0 || decls[i-1].End() <= pos)
}

// reason explains why the fold needs a declaration, as a chain of uses. It returns "" for the
// fold's function itself.
func (n *needs) reason(d *decl) string {
	var chain []string
	for ; d != nil; d = n.neededBy[d] {
		chain = append(chain, d.title())
	}
	if len(chain) < 2 {
		return ""
	}
	slices.Reverse(chain)
	return " (" + chain[0] + " needs " + strings.Join(chain[1:], ", which needs ") + ")"
}

// cellPosition matches a position in the cell at the start of a text, or one in a declaration of a
// namespace. Its groups are the name of that declaration, which can be empty, the line and the
// column.
var cellPosition = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:cell[ :]|(?:in )?([\pL_][\pL\pN_.]*)[ :])?(\d+):(\d+)\b`)
})

// Locate translates the positions in an error message. If a line begins with a position in the
// cell, that becomes the position in the user's file. It also returns why the fold needs the code
// at the first position, in brackets, or "".
func (f *Fold) Locate(message string) (located, reason string) {
	lines := strings.Split(message, "\n")
	for i, text := range slices.Backward(lines) {
		m := cellPosition().FindStringSubmatch(text)
		if m == nil {
			continue
		}
		title, rest := m[1], text[len(m[0]):]
		line, _ := strconv.Atoi(m[2]) // a number that is too large is beyond all pieces
		column, _ := strconv.Atoi(m[3])
		if pc, lineInPiece, ok := f.pieceAt(title, line); ok {
			lines[i] = pc.userPosition(lineInPiece, column).String() + rest
			reason = pc.reason // the loop runs backwards, so the first position wins
		}
	}
	return strings.Join(lines, "\n"), reason
}

// pieceAt finds the piece that contains a line. The line counts from the start of the declaration
// with the given title, or from the start of the cell if the title is empty.
func (f *Fold) pieceAt(title string, line int) (pc piece, lineInPiece int, ok bool) {
	for _, candidate := range slices.Backward(f.pieces) {
		switch {
		case title == "" && candidate.line <= line:
			return candidate, line - candidate.line + 1, true
		case title != "" && title == candidate.title:
			return candidate, line, true
		}
	}
	return piece{}, 0, false
}

// userPosition returns the position in the user's file for a line and a column of the piece.
func (pc piece) userPosition(line, column int) token.Position {
	at := pc.origin
	if line > 1 {
		at.Line += line - 1
		at.Column = column
	} else if pc.title != "" { // the first line of a declaration can begin in any column
		at.Column += column - 1
	}
	return at
}

// cellWriter writes declarations of several files into one text.
type cellWriter struct {
	pkg    *Package
	needed *needs
	names  map[*ast.Ident]string // the name that the cell gives to the import, for each use
	first  map[string]firstUse   // by the name of the import
	text   []byte
	pieces []piece
}

// firstUse is the first mention of an import, with the declaration that contains it.
type firstUse struct {
	importUse
	in *decl
}

// newCellWriter chooses the names of imports. An import keeps its name unless another file uses
// that for another package. An import with a dot always gets a new name.
func newCellWriter(p *Package, needed *needs) *cellWriter {
	w := &cellWriter{pkg: p, needed: needed, names: map[*ast.Ident]string{}, first: map[string]firstUse{}}
	invented := map[string]string{} // by import path
	for _, d := range needed.list {
		for _, use := range needed.usesOf(d).imports {
			name := use.Name
			if other, taken := w.first[name]; use.dot || (taken && other.path != use.path) {
				if invented[use.path] == "" {
					invented[use.path] = w.unusedName(needed.packages[use.path].Name)
				}
				name = invented[use.path]
			}
			if _, taken := w.first[name]; !taken {
				w.first[name] = firstUse{importUse: use, in: d}
			}
			w.names[use.Ident] = name
		}
	}
	return w
}

func (w *cellWriter) unusedName(base string) string {
	for i := 2; ; i++ {
		name := base + strconv.Itoa(i)
		_, taken := w.first[name]
		if !taken && !slices.ContainsFunc(w.needed.list, func(d *decl) bool { return bytes.Contains(d.source(), []byte(name)) }) {
			return name
		}
	}
}

// extent returns the part of the file that belongs to a declaration, and the keyword that it lacks.
// That is "var ", for example, for one specification of a group.
func (d *decl) extent() (keyword string, n ast.Node) {
	if g, ok := d.node.(*ast.GenDecl); ok && g != d.group {
		return g.Tok.String() + " ", g.Specs[0]
	}
	return "", d.node
}

func (f *File) offset(pos token.Pos) int { return min(int(pos-f.Syntax.FileStart), len(f.Text)) }

// parses reports whether farm knows all syntax of a declaration.
func (d *decl) parses() bool {
	if d.file.err == nil {
		return true
	}
	keyword, _ := d.extent()
	_, err := parser.ParseFile(token.NewFileSet(), "", "package p;"+keyword+string(d.source()), parser.SkipObjectResolution)
	return err == nil
}

func (d *decl) source() []byte {
	_, n := d.extent()
	return d.file.Text[d.file.offset(n.Pos()):d.file.offset(n.End())]
}

// begin records that a piece starts at the present end of the text.
func (w *cellWriter) begin(pc piece) {
	pc.line = bytes.Count(w.text, []byte("\n")) + 1
	w.pieces = append(w.pieces, pc)
}

func (w *cellWriter) writeImports() {
	for _, name := range slices.Sorted(maps.Keys(w.first)) {
		use := w.first[name]
		w.begin(piece{origin: w.pkg.Fset.Position(use.Pos()), reason: w.needed.reason(use.in)})
		w.text = append(w.text, "import "...)
		if name != w.needed.packages[use.path].Name {
			w.text = append(w.text, name+" "...)
		}
		w.text = fmt.Appendf(w.text, "%q\n", userpackage.ImportInCell(use.path))
	}
}

// lineDirective matches the start of a comment that would change the positions in the cell.
var lineDirective = regexp.MustCompile(`^/[/*]line `)

// writeDecl appends the source of a declaration, with the names that the cell gives to its imports.
func (w *cellWriter) writeDecl(d *decl) {
	keyword, node := d.extent()
	origin := w.pkg.Fset.Position(node.Pos())
	origin.Column -= len(keyword)
	w.text = append(w.text, '\n')
	w.begin(piece{origin: origin, title: d.title(), reason: w.needed.reason(d)})
	w.text = append(w.text, keyword...)
	start, source := d.file.offset(node.Pos()), bytes.Clone(d.source())
	for _, group := range d.file.Syntax.Comments {
		for _, c := range group.List {
			if node.Pos() < c.Pos() && c.Pos() < node.End() && lineDirective.MatchString(c.Text) {
				source[d.file.offset(c.Pos())-start+len("//")] = 'L' // "//Line" is no directive
			}
		}
	}
	copied := 0 // bytes of the source that are written
	for _, use := range w.needed.usesOf(d).imports {
		at := d.file.offset(use.Pos()) - start
		w.text = append(append(w.text, source[copied:at]...), w.names[use.Ident]...)
		copied = at + len(use.Name)
		if use.dot {
			w.text = append(w.text, "."+use.Name...)
		}
	}
	w.text = append(append(w.text, source[copied:]...), '\n')
}
