package lower

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// In a standard interface, a value of the cell has only the methods of that interface. Some
// compiled functions look for optional methods too, as io.Copy looks for WriteTo in its reader, and
// give another result without them. This file lets the host refuse a cell in which that would
// happen.

// extensions maps a method of an interface to the optional methods of its values.
var extensions = map[string][]string{
	"Read":     {"WriteTo", "ReadByte", "ReadRune", "Seek"},
	"Write":    {"WriteString", "ReadFrom", "WriteByte", "Seek"},
	"Int63":    {"Uint64"},
	"Deadline": {"AfterFunc", "String"},
	"Encrypt":  {"NewCBCEncrypter", "NewCBCDecrypter", "NewCTR", "NewGCM"},
	"At":       {"RGBA64At", "SetRGBA64", "ColorIndexAt", "Opaque"},
	"Open":     fileSystemMethods,
}

var fileSystemMethods = []string{"Glob", "ReadDir", "ReadFile", "ReadLink", "Stat", "Sub"}

// seekers maps a function, or else its package, to the optional methods that it looks for in its
// operands. The list comes from the type assertions in the allowed packages.
var seekers = map[string][]string{
	"archive/tar":      append([]string{"Seek"}, fileSystemMethods...),
	"archive/zip":      fileSystemMethods,
	"bufio":            {"WriteTo", "ReadFrom", "WriteString"},
	"bufio.NewScanner": {}, // looks for none, unlike the rest of its package
	"compress/bzip2":   {"ReadByte"},
	"compress/flate":   {"ReadByte"},
	"compress/gzip":    {"ReadByte"},
	"compress/lzw":     {"ReadByte", "WriteByte"},
	"compress/zlib":    {"ReadByte"},
	"context":          extensions["Deadline"],
	"crypto/cipher":    extensions["Encrypt"],
	"encoding/csv":     {"WriteString"},
	"fmt":              {"ReadRune"},
	"image":            {"ReadByte"},
	"image/draw":       extensions["At"],
	"image/gif":        append([]string{"ReadByte", "WriteByte"}, extensions["At"]...),
	"image/jpeg":       {"WriteByte"},
	"image/png":        extensions["At"],
	"io.Copy":          {"WriteTo", "ReadFrom", "WriteString"},
	"io.CopyBuffer":    {"WriteTo", "ReadFrom", "WriteString"},
	"io.CopyN":         {"ReadFrom"},
	"io.MultiReader":   {"WriteTo"},
	"io.MultiWriter":   {"WriteString"},
	"io.NopCloser":     {"WriteTo"},
	"io.WriteString":   {"WriteString"},
	"io/fs":            fileSystemMethods,
	"math/rand.New":    {"Uint64"},
	"strings":          {"WriteString"},
	"text/template":    fileSystemMethods,
}

// indirectSeekers has the functions that look for an optional method in a value other than their
// operands. Each entry has a method by which such a value is recognized, and the optional method.
var indirectSeekers = map[string][2]string{
	"crypto/cipher.StreamWriter.Close": {"Write", "Close"},
	"io/fs.Glob":                       {"Stat", "ReadDir"},
	"io/fs.PathError.Timeout":          {"Error", "Timeout"},
	"io/fs.ReadDir":                    {"Stat", "ReadDir"},
	"io/fs.WalkDir":                    {"Stat", "ReadDir"},
	"net/url.Error.Temporary":          {"Error", "Temporary"},
	"net/url.Error.Timeout":            {"Error", "Timeout"},
}

// optionalMethods returns the methods that a compiled function looks for in an operand of the type
// t.
func optionalMethods(f *types.Func, t types.Type) (list []string) {
	sought, ok := seekers[f.Pkg().Path()+"."+gosrc.MemberName(f)]
	if !ok {
		sought = seekers[f.Pkg().Path()]
	}
	iface, ok := t.Underlying().(*types.Interface)
	if !ok {
		return nil
	}
	for m := range iface.Methods() {
		for _, name := range extensions[m.Name()] {
			if slices.Contains(sought, name) {
				list = append(list, name)
			}
		}
	}
	return list
}

// doubtOptional adds the checks for a use of a compiled function that may look for optional
// methods. The parameter call is nil if the function becomes a value.
func (l *lowerer) doubtOptional(n *ast.SelectorExpr, call *ast.CallExpr) {
	f, ok := l.info.Uses[n.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Pkg() == l.pkg {
		return
	}
	if pair, ok := indirectSeekers[f.Pkg().Path()+"."+gosrc.MemberName(f)]; ok {
		l.doubtDeclared(n, pair[1:], func(t types.Type) bool { return hasMethod(t, pair[0]) })
	}
	sig := f.Signature()
	showsOperands := call != nil && !call.Ellipsis.IsValid() && !slices.ContainsFunc(call.Args, l.hasSeveralResults)
	if !showsOperands {
		for i := range sig.Params().Len() {
			param, _ := paramType(sig, i, false)
			l.doubtDeclared(n, optionalMethods(f, param), func(t types.Type) bool { return types.AssignableTo(t, param) })
		}
		return
	}
	for i, a := range call.Args {
		param, _ := paramType(sig, i, false)
		if methods := optionalMethods(f, param); methods != nil && l.isStandardInterface(l.typeOf(a)) {
			l.doubtWrapper(&call.Args[i], "DoubtMethods", methods...)
		}
	}
}

// doubtDeclared is for the use of a compiled function whose operands are not known. It refuses the
// cell if a declared type could be such an operand, as the callback fits decides, and has one of
// the optional methods.
func (l *lowerer) doubtDeclared(n *ast.SelectorExpr, methods []string, fits func(types.Type) bool) {
	if len(methods) == 0 {
		return
	}
	var names []string
	for _, t := range l.declaredTypes() {
		p := types.NewPointer(t)
		if fits(p) && slices.ContainsFunc(methods, func(name string) bool { return hasMethod(p, name) }) {
			names = append(names, l.typeName(t))
		}
	}
	if names != nil {
		l.refuseAtStart(n, "RefuseHidden", "the result of "+n.Sel.Name, slices.Min(names))
	}
}

// doubtWrapper is doubt for an operand in a standard interface, which keeps its type.
func (l *lowerer) doubtWrapper(x *ast.Expr, check string, texts ...string) {
	t, pos := l.typeOf(*x), (*x).Pos()
	if len(l.declaredTypes()) == 0 || !l.hasSource(t) {
		return
	}
	args := []string{"x", "at"}
	for _, text := range texts {
		args = append(args, strconv.Quote(text))
	}
	code := fmt.Sprintf("(x %[1]s, at string) %[1]s { %[2]s.%[3]s(%[4]s); return x }", l.typeSource(t), hostName, check, strings.Join(args, ", "))
	*x = &ast.CallExpr{Fun: ident(l.generate("doubt", code), pos), Lparen: pos, Args: []ast.Expr{*x, l.place(pos)}, Rparen: pos}
	l.setType(*x, t)
}

// lowerScanners gives the scanning functions of package fmt the method Scan of their operands.
func (l *lowerer) lowerScanners(n *ast.CallExpr, f *types.Func) {
	scanner := f.Pkg().Scope().Lookup("Scanner").Type()
	isScanner := func(t types.Type) bool { return types.AssignableTo(t, scanner) }
	for i, a := range n.Args {
		t := l.typeOf(a)
		isList := n.Ellipsis.IsValid() && i == len(n.Args)-1
		switch {
		case t == nil:
		case isList || isEmptyInterface(t) || l.hasSeveralResults(a):
			l.doubtDeclared(n.Fun.(*ast.SelectorExpr), []string{"Scan"}, isScanner)
		case i > 0 && isScanner(t): // argument 0 is the input
			n.Args[i], _ = l.toStandardInterface(a, t, scanner)
		}
	}
}

func hasMethod(t types.Type, name string) bool { return types.NewMethodSet(t).Lookup(nil, name) != nil }
