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
// happen. To "doubt" an operand is to wrap it in a call that shows its value to the host, the
// compiled side of the engine, which checks the value at run time.

// optionalByMethod maps a method of an interface to the optional methods that compiled code can
// look for in a value of that interface. For example, a reader may also have WriteTo.
var optionalByMethod = map[string][]string{
	"Read":     {"WriteTo", "ReadByte", "ReadRune", "Seek"},
	"Write":    {"WriteString", "ReadFrom", "WriteByte", "Seek"},
	"Int63":    {"Uint64"},
	"Deadline": {"AfterFunc", "String"},
	"Encrypt":  {"NewCBCEncrypter", "NewCBCDecrypter", "NewCTR", "NewGCM"},
	"At":       {"RGBA64At", "SetRGBA64", "ColorIndexAt", "Opaque"},
	"Open":     fileSystemMethods,
}

var fileSystemMethods = []string{"Glob", "ReadDir", "ReadFile", "ReadLink", "Stat", "Sub"}

// optionalByFunc maps a function, or else its package, to the optional methods that it looks for in
// its operands. The list comes from the type assertions in the allowed packages.
var optionalByFunc = map[string][]string{
	"archive/tar":      append([]string{"Seek"}, fileSystemMethods...),
	"archive/zip":      fileSystemMethods,
	"bufio":            {"WriteTo", "ReadFrom", "WriteString"},
	"bufio.NewScanner": {}, // looks for none, unlike the rest of its package
	"compress/bzip2":   {"ReadByte"},
	"compress/flate":   {"ReadByte"},
	"compress/gzip":    {"ReadByte"},
	"compress/lzw":     {"ReadByte", "WriteByte"},
	"compress/zlib":    {"ReadByte"},
	"context":          optionalByMethod["Deadline"],
	"crypto/cipher":    optionalByMethod["Encrypt"],
	"encoding/csv":     {"WriteString"},
	"fmt":              {"ReadRune"},
	"image":            {"ReadByte"},
	"image/draw":       optionalByMethod["At"],
	"image/gif":        append([]string{"ReadByte", "WriteByte"}, optionalByMethod["At"]...),
	"image/jpeg":       {"WriteByte"},
	"image/png":        optionalByMethod["At"],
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

// indirectOptional describes a value in which a function looks for an optional method.
type indirectOptional struct {
	required string // a method by which such a value is recognized
	optional string
}

// indirectOptionalByFunc has the functions that look for an optional method in a value other than
// their operands.
var indirectOptionalByFunc = map[string]indirectOptional{
	"crypto/cipher.StreamWriter.Close": {required: "Write", optional: "Close"},
	"io/fs.Glob":                       {required: "Stat", optional: "ReadDir"},
	"io/fs.PathError.Timeout":          {required: "Error", optional: "Timeout"},
	"io/fs.ReadDir":                    {required: "Stat", optional: "ReadDir"},
	"io/fs.WalkDir":                    {required: "Stat", optional: "ReadDir"},
	"net/url.Error.Temporary":          {required: "Error", optional: "Temporary"},
	"net/url.Error.Timeout":            {required: "Error", optional: "Timeout"},
}

// optionalMethods returns the methods that a compiled function looks for in an operand of the type
// t.
func optionalMethods(f *types.Func, t types.Type) (list []string) {
	sought, ok := optionalByFunc[f.Pkg().Path()+"."+gosrc.MemberName(f)]
	if !ok {
		sought = optionalByFunc[f.Pkg().Path()]
	}
	iface, ok := t.Underlying().(*types.Interface)
	if !ok {
		return nil
	}
	for m := range iface.Methods() {
		for _, name := range optionalByMethod[m.Name()] {
			if slices.Contains(sought, name) {
				list = append(list, name)
			}
		}
	}
	return list
}

// doubtOptional adds the checks for a use of a compiled function that may look for optional
// methods. The parameter call is nil if the function becomes a value.
func (l *lowerer) doubtOptional(sel *ast.SelectorExpr, call *ast.CallExpr) {
	f, ok := l.info.Uses[sel.Sel].(*types.Func)
	if !ok || f.Pkg() == nil || f.Pkg() == l.pkg {
		return
	}
	if indirect, ok := indirectOptionalByFunc[f.Pkg().Path()+"."+gosrc.MemberName(f)]; ok {
		l.doubtDeclared(sel, []string{indirect.optional}, func(t types.Type) bool { return hasMethod(t, indirect.required) })
	}
	sig := f.Signature()
	operandsKnown := call != nil && !call.Ellipsis.IsValid() && !slices.ContainsFunc(call.Args, l.hasSeveralResults)
	if !operandsKnown {
		for i := range sig.Params().Len() {
			param := targetOfArg(sig, i)
			l.doubtDeclared(sel, optionalMethods(f, param), func(t types.Type) bool { return types.AssignableTo(t, param) })
		}
		return
	}
	for i, arg := range call.Args {
		param := targetOfArg(sig, i)
		if methods := optionalMethods(f, param); methods != nil && l.isStandardInterface(l.typeOf(arg)) {
			l.doubtWrapper(&call.Args[i], "DoubtMethods", methods...)
		}
	}
}

// doubtDeclared handles a compiled function whose operands are not known. It refuses the cell if a
// declared type passes canBeOperand and has one of the optional methods.
func (l *lowerer) doubtDeclared(sel *ast.SelectorExpr, methods []string, canBeOperand func(types.Type) bool) {
	if len(methods) == 0 {
		return
	}
	var names []string
	for _, t := range l.declaredTypes() {
		p := types.NewPointer(t)
		if canBeOperand(p) && slices.ContainsFunc(methods, func(name string) bool { return hasMethod(p, name) }) {
			names = append(names, l.typeName(t))
		}
	}
	if names != nil {
		l.refuseAtStart(sel, "RefuseHidden", "the result of "+sel.Sel.Name, slices.Min(names))
	}
}

// doubtWrapper is doubt for an operand in a standard interface, which keeps its type.
func (l *lowerer) doubtWrapper(x *ast.Expr, hostFunc string, extraArgs ...string) {
	t, pos := l.typeOf(*x), (*x).Pos()
	if len(l.declaredTypes()) == 0 || !l.hasSource(t) {
		return
	}
	args := []string{"x", "at"}
	for _, text := range extraArgs {
		args = append(args, strconv.Quote(text))
	}
	code := fmt.Sprintf("(x %[1]s, at string) %[1]s { %[2]s.%[3]s(%[4]s); return x }", l.typeSource(t), hostName, hostFunc, strings.Join(args, ", "))
	*x = &ast.CallExpr{Fun: ident(l.generateFunc("doubt", code), pos), Lparen: pos, Args: []ast.Expr{*x, l.positionLiteral(pos)}, Rparen: pos}
	l.setType(*x, t)
}

// lowerScanners gives the scanning functions of package fmt the method Scan of their operands.
func (l *lowerer) lowerScanners(call *ast.CallExpr, f *types.Func) {
	scanner := f.Pkg().Scope().Lookup("Scanner").Type()
	isScanner := func(t types.Type) bool { return types.AssignableTo(t, scanner) }
	for i, a := range call.Args {
		t := l.typeOf(a)
		if t == nil {
			continue
		}
		isList := call.Ellipsis.IsValid() && i == len(call.Args)-1
		switch {
		case isList || isEmptyInterface(t) || l.hasSeveralResults(a):
			l.doubtDeclared(ast.Unparen(call.Fun).(*ast.SelectorExpr), []string{"Scan"}, isScanner)
		case i > 0 && isScanner(t): // argument 0 is the input
			call.Args[i], _ = l.toStandardInterface(a, t, scanner)
		}
	}
}

func hasMethod(t types.Type, name string) bool { return types.NewMethodSet(t).Lookup(nil, name) != nil }
