package main

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file has the rule noErrorText, which is a simple taint analysis of one file. A "text" is the
// text of an error or a failure. textMatches first marks the variables that receive a text
// (propagate, isText), and then finds the places that compare or search a text (matchesText).

// wordingFiles is the path prefix of the only files that may read the wording of farm's own errors.
const wordingFiles = "internal/work/warning/wording"

// testSupport lists the folders whose code checks farm. Like tests, it may expect certain messages.
var testSupport = []string{"chaos", "replica/internal/sim", "internal/testutil", "internal/released", "internal/namespace/gotest", "tools"}

// textExceptions lists the functions that may match the text of errors, as FOLDER.NAME, each with
// its reason.
var textExceptions = map[string]string{
	// These errors of other libraries and programs have nothing but text.
	"cmd/farm/internal/cli/cmdline.FlagError":   "package flag",
	"cmd/farm/internal/httpapi.decode":          "encoding/json",
	"cmd/farm/internal/assist.FindMissing":      "go/scanner",
	"internal/engine/cell.adviseImports":        "go/types",
	"internal/engine/cell.allowUnexported":      "go/types",
	"internal/engine/cell.dropBindingErrors":    "go/types",
	"internal/engine/cell.sortErrors":           "go/types",
	"internal/engine/cell.syntaxErrors":         "go/scanner",
	"internal/engine/cell.typeErrors":           "go/types",
	"internal/engine/internal/lower.specialize": "go/types",
	"internal/engine/vm.LoadWithViews":          "go/types",
	"internal/engine/vm.check":                  "go/types",
	"internal/engine/vm/rtype.errorsHold":       "it checks that the runtime prints the vm's errors like its own",
	"internal/program/gobuild.diagnose":         "the linker",
	"internal/namespace/live.faultText":         "the runtime, for the types of yaegi",
	"internal/namespace/live.goPanicValue":      "yaegi and reflect",
	"internal/namespace/live.recordPanic":       "the runtime, for the types of yaegi",
	"internal/namespace/live.runError":          "yaegi",
	"replica/internal/errs.Reason":              "gRPC",
	"internal/worker/internal/command.hint":     "commands",

	// These functions compare the name of a flag, which cmdline.FlagError has cut from such a text.
	"cmd/farm/internal/cli/cmdline.explainParseError": "package flag",
	"cmd/farm/internal/cli/cmdline.unknownFlagHint":   "package flag",

	// These functions read a format, and not words.
	"cmd/farm/internal/assist.annotate":      "TaskError.Message promises positions as LINE:COLUMN",
	"cmd/farm/internal/dashboard.markSource": "TaskError.Message promises positions as LINE:COLUMN",
	"scheduler/record.DecodeFailure":         "reports and earlier records have a failure as KIND: DETAIL",
	"scheduler/record.withoutLabel":          "it cuts the attempt or the kind off a cause, and decides nothing",

	"internal/agent/attempts.nameDirectMessage": "reports have a failure as KIND: DETAIL",

	// These functions compare codes, whose names only look like text.
	"internal/worker/internal/runner.RecordWhole": "its field Cause is a code of the type changes.Cause",
	"replica/taskindex.nameWorkAhead":             "the cause of a wait is a code of package waiting",
	"tasks.TimeFor":                               "the cause of a wait is a code of package waiting",
	"cmd/farm/internal/cli/job.speedText":         "the cause of a wait is a code of package waiting",
	"scheduler/record.sender":                     "source.Message is a code",
	"scheduler/record.RecordSender":               "source.Message is a code",
	"scheduler/internal/loops.MissesPart":         "source.Message is a code",
	"tasks.sortMessages":                          "source.Message is a code",

	// These functions work with any wording.
	"backup.damaged":                              "it shortens a message by the text of an error that it wraps",
	"cmd/farm.Error":                              "it shortens a message by the text of an error that it wraps",
	"cmd/farm/internal/jupyter.submitStage":       "it replaces the name of a generated function by the user's",
	"cmd/farm/internal/cli/task.recordIfRepeated": "it tells a repeated message once",
	"cmd/farm/internal/cli/task.showRounds":       "it tells a repeated message once",
	"cmd/farm/internal/httpapi.warn":              "it tells a repeated message once",
	"cmd/farm/internal/remote.tellLoss":           "it tells a repeated message once",
	"internal/work/warning/advice.Split":          "it shortens a message by the advice that the error holds",
	"replica/apiconv.moveTask":                    "it replaces a date, with the function that has written it",
	"replica/internal/consensus.refuse":           "it logs a repeated message once",
	"replica/taskindex.addRetrying":               "it groups equal messages",

	"cmd/farm/internal/cli/work.Fold": "it hides one piece of advice, and TestCellsPointToPrograms keeps both texts equal",
}

// noErrorText is the rule that product code does not match the text of an error or a failure. Such
// code changes its behaviour when somebody rewords a message.
func noErrorText(file sourceFile) []finding {
	folder := path.Dir(file.path)
	isWithin := func(root string) bool { return folder == root || strings.HasPrefix(folder, root+"/") }
	isTestCode := strings.HasSuffix(file.path, "_test.go") || slices.ContainsFunc(testSupport, isWithin)
	if isTestCode || strings.HasPrefix(file.path, wordingFiles) {
		return nil
	}
	var findings []finding
	for _, m := range textMatches(file.syntax) {
		if textExceptions[folder+"."+m.function] == "" {
			findings = append(findings, finding{m.pos, m.pos, "this code matches the text of an error; give the error a code, a field or a type, or see " + wordingFiles + ".go"})
		}
	}
	return findings
}

// textMatch is a place that matches the text of an error.
type textMatch struct {
	pos      token.Pos
	function string // empty outside functions
}

// textMatches returns the places in a file that match the text of an error. It knows no types, so
// it recognises such a text by the name of its field or method. It follows the text through local
// variables, and into the functions of the same file.
func textMatches(file *ast.File) []textMatch {
	flow := &textFlow{functions: map[string][]*scope{}}
	var scopes []*scope
	for _, decl := range file.Decls {
		s := &scope{flow: flow, decl: decl, textVars: map[string]bool{}}
		if f, ok := decl.(*ast.FuncDecl); ok {
			s.name, s.params = f.Name.Name, f.Type.Params
			flow.functions[s.name] = append(flow.functions[s.name], s)
		}
		scopes = append(scopes, s)
	}
	// Repeat until a pass marks no further variable.
	for flow.changed = true; flow.changed; {
		flow.changed = false
		for _, s := range scopes {
			s.propagate()
		}
	}
	var findings []textMatch
	for _, s := range scopes {
		for node := range ast.Preorder(s.decl) {
			if s.matchesText(node) {
				findings = append(findings, textMatch{node.Pos(), s.name})
			}
		}
	}
	return findings
}

// textFlow is the state of the search for the variables of a file that hold the text of an error.
type textFlow struct {
	functions map[string][]*scope // functions and methods by their names
	changed   bool                // the current pass has marked a further variable
}

// scope is one declaration of a file.
type scope struct {
	flow     *textFlow
	decl     ast.Decl
	name     string          // of a function
	params   *ast.FieldList  // of a function
	textVars map[string]bool // names of the variables that hold the text of an error
}

// propagate marks the variables and parameters that receive the text of an error in the scope.
func (s *scope) propagate() {
	for node := range ast.Preorder(s.decl) {
		switch n := node.(type) {
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				s.markIfText(target, n.Rhs[min(i, len(n.Rhs)-1)]) // one call can have several targets
			}
		case *ast.ValueSpec:
			for i, value := range n.Values {
				s.markIfText(n.Names[i], value)
			}
		case *ast.RangeStmt:
			if n.Value != nil {
				s.markIfText(n.Value, n.X)
			} else if _, isIterator := n.X.(*ast.CallExpr); isIterator {
				s.markIfText(n.Key, n.X) // as in "for line := range strings.Lines(text)"
			}
		case *ast.CallExpr:
			s.markParams(n)
			s.markByName(n)
		}
	}
}

// markIfText marks the variable on the left of an assignment, if the value is a text.
func (s *scope) markIfText(target, value ast.Expr) {
	if name, ok := target.(*ast.Ident); ok && s.isText(value) {
		s.mark(name.Name)
	}
}

func (s *scope) mark(name string) {
	if !s.textVars[name] {
		s.textVars[name] = true
		s.flow.changed = true
	}
}

// markByName marks a variable that a call gives to package strings, if its name suggests a message.
func (s *scope) markByName(call *ast.CallExpr) {
	if pkg, _ := calleeOf(call); pkg != "strings" || len(call.Args) == 0 {
		return
	}
	if variable, ok := call.Args[0].(*ast.Ident); ok && messageVarName.MatchString(variable.Name) {
		s.mark(variable.Name)
	}
}

// markParams marks the parameters of the file's functions to which a call passes the text of an error.
func (s *scope) markParams(call *ast.CallExpr) {
	_, name := calleeOf(call)
	for _, callee := range s.flow.functions[name] {
		i := 0 // index of the parameter and of its argument
		for _, field := range callee.params.List {
			for _, param := range field.Names {
				if i < len(call.Args) && isString(field.Type) && s.isText(call.Args[i]) {
					callee.mark(param.Name)
				}
				i++
			}
		}
	}
}

func isString(t ast.Expr) bool {
	name, ok := t.(*ast.Ident)
	return ok && name.Name == "string"
}

var (
	// textFieldName matches the names of the fields and methods that have the text of an error.
	textFieldName = regexp.MustCompile(`^(Get)?(Error|Message|Msg|Detail|Causes?|Problem)$`)
	// messageVarName matches the usual names of variables that have such a text.
	messageVarName = regexp.MustCompile(`^(messages?|msg|cause|failure|reason|problem)$`)
	// errorName matches the usual names of variables and fields that have an error.
	errorName = regexp.MustCompile(`^err$|Err$`)
	// substringFuncName matches the functions of strings and bytes whose result has a part of their
	// first argument.
	substringFuncName = regexp.MustCompile(`^(Trim|To|Cut|Split|Fields|Lines|Replace|Join|Clone)`)
	// searchFuncName matches the functions of strings, bytes and slices that look for their second
	// argument.
	searchFuncName = regexp.MustCompile(`^(Contains|Has|Cut|Index|LastIndex|Equal|Compare|Count|Split|Replace|TrimPrefix|TrimSuffix)`)
	// regexpFuncName matches the functions and methods of regexp that search a text.
	regexpFuncName = regexp.MustCompile(`^(Match(String)?|Find(All)?(String)?(Submatch)?(Index)?|ReplaceAll(Literal)?String(Func)?)$`)
)

// isText reports whether the value of an expression contains the text of an error.
func (s *scope) isText(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return s.textVars[e.Name]
	case *ast.SelectorExpr:
		return textFieldName.MatchString(e.Sel.Name)
	case *ast.IndexExpr:
		return s.isText(e.X)
	case *ast.SliceExpr:
		return s.isText(e.X)
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (s.isText(e.X) || s.isText(e.Y))
	case *ast.CallExpr:
		return s.returnsText(e)
	}
	return false
}

// returnsText reports whether the result of a call or a conversion contains the text of an error.
func (s *scope) returnsText(call *ast.CallExpr) bool {
	pkg, name := calleeOf(call)
	if len(call.Args) == 0 { // a method such as Error
		return textFieldName.MatchString(name)
	}
	_, convertsToBytes := call.Fun.(*ast.ArrayType)
	isConversion := convertsToBytes || isString(call.Fun)
	isSubstring := (pkg == "strings" || pkg == "bytes") && substringFuncName.MatchString(name)
	switch {
	case isConversion || isSubstring:
		return s.isText(call.Args[0])
	case pkg == "fmt" && strings.HasPrefix(name, "Sprint"):
		return slices.ContainsFunc(call.Args, s.isText) || slices.ContainsFunc(call.Args, isError)
	case pkg == "cmp" && name == "Or":
		return slices.ContainsFunc(call.Args, s.isText)
	}
	return false
}

// isError reports whether the name of an expression suggests an error.
func isError(e ast.Expr) bool {
	_, name := nameOf(e)
	return errorName.MatchString(name)
}

// matchesText reports whether a node compares or searches the text of an error.
func (s *scope) matchesText(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && s.comparesText(n.X, n.Y)
	case *ast.SwitchStmt:
		return n.Tag != nil && s.isText(n.Tag)
	case *ast.CallExpr:
		switch pkg, name := calleeOf(n); {
		case pkg == "strings" || pkg == "bytes" || (pkg == "slices" && !strings.HasSuffix(name, "Func")):
			return searchFuncName.MatchString(name) && len(n.Args) > 1 && s.comparesText(n.Args[0], n.Args[1])
		case pkg == "fmt":
			return strings.HasPrefix(name, "Sscan") && len(n.Args) > 0 && s.isText(n.Args[0])
		case pkg == "regexp":
			return regexpFuncName.MatchString(name) && slices.ContainsFunc(n.Args, s.isText)
		default: // the call can be a method of a compiled regexp
			return regexpFuncName.MatchString(name) && len(n.Args) > 0 && s.isText(n.Args[0])
		}
	}
	return false
}

// comparesText reports whether one operand is the text of an error, and the other operand can have
// words. If right is a literal, a name such as "msg" on the left also counts as such a text.
func (s *scope) comparesText(left, right ast.Expr) bool {
	_, leftName := nameOf(left)
	_, rightIsLiteral := right.(*ast.BasicLit)
	leftIsText := s.isText(left) || (rightIsLiteral && messageVarName.MatchString(leftName))
	return (leftIsText && !isWordless(right)) || (s.isText(right) && !isWordless(left))
}

// isWordless reports whether an expression is nil, a number or white space. Code may ask whether
// there is a message, and may divide it into lines.
func isWordless(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name == "nil"
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		return err != nil || strings.TrimSpace(text) == "" // a number cannot be unquoted
	}
	return false
}

func calleeOf(call *ast.CallExpr) (qualifier, name string) { return nameOf(call.Fun) }

// nameOf returns the last name of an expression, and the name of the package or variable before it.
func nameOf(e ast.Expr) (qualifier, name string) {
	switch e := e.(type) {
	case *ast.Ident:
		return "", e.Name
	case *ast.SelectorExpr:
		if x, ok := e.X.(*ast.Ident); ok {
			qualifier = x.Name
		}
		return qualifier, e.Sel.Name
	}
	return "", ""
}
