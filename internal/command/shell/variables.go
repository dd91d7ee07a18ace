package shell

import (
	"maps"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// ownVariables get their values from each shell, and bashOwnVariables from bash.
var (
	ownVariables     = []string{"_", "IFS", "OLDPWD", "OPTARG", "OPTIND", "PPID", "PWD", "SHLVL"}
	bashOwnVariables = []string{"BASH", "COLUMNS", "HOSTNAME", "HOSTTYPE", "LINES", "MACHTYPE", "OSTYPE", "SHELL"}
)

// variableSetters are the builtins whose arguments name variables that they change.
var variableSetters = []string{"read", "mapfile", "readarray", "getopts", "unset"}

// variableUse describes what the scripts of a command line do with variables.
type variableUse struct {
	unset  []string        // variables that the script reads without setting them or giving a default
	needed []string        // unset variables that can only come from the environment of the command
	known  map[string]bool // variables that any of the scripts sets or gives a default
	files  []scriptRun
}

// variablesOf returns the use of variables in the scripts among some arguments.
func variablesOf(args []string) *variableUse {
	use := &variableUse{known: map[string]bool{}}
	(&scope{use: use, set: map[string]bool{}}).followInnerScripts(args)
	return use
}

// scope follows the variables of one shell through its script. All branches count as taken.
type scope struct {
	use           *variableUse
	set           map[string]bool         // the variables that have a value at this point
	hasUnseenCode bool                    // code that farm cannot see may have set any variable
	folder        string                  // where cd has led, from the folder of the command line
	functions     map[string]*syntax.Stmt // those that the script has not called yet
}

// followInnerScripts follows each script among the arguments of a command, in a scope of its own.
func (s *scope) followInnerScripts(args []string) {
	for _, script := range innerScripts(args) {
		hasUnknownStarter := programIn(args) != script.shell // such as docker or conda run
		inner := &scope{use: s.use, set: maps.Clone(s.set), folder: s.folder, hasUnseenCode: s.hasUnseenCode || script.readsProfile || hasUnknownStarter}
		for _, name := range ownVariables {
			inner.set[name] = true
		}
		if strings.HasSuffix(args[script.shell], "bash") {
			for _, name := range slices.Concat(bashOwnVariables, bashVariables) {
				inner.set[name] = true
			}
		}
		for _, arg := range args[:script.shell] {
			if name, _, ok := strings.Cut(arg, "="); ok { // as in "env NAME=VALUE sh -c …"
				inner.define(name)
			}
		}
		inner.functions = map[string]*syntax.Stmt{}
		syntax.Walk(parseTemplate(args[script.script]), inner.visit)
		for _, name := range slices.Sorted(maps.Keys(inner.functions)) { // a trap or xargs can call them
			inner.enterFunction(name)
		}
	}
}

// enterFunction follows the body of a function, if this is its first call.
func (s *scope) enterFunction(function string) {
	if body := s.functions[function]; body != nil {
		delete(s.functions, function)
		syntax.Walk(body, s.visit)
	}
}

func (s *scope) define(name string) { s.set[name], s.use.known[name] = true, true }

func (s *scope) read(name string) {
	if s.set[name] || !syntax.ValidName(name) {
		return
	}
	s.use.unset = append(s.use.unset, name)
	if !s.hasUnseenCode {
		s.use.needed = append(s.use.needed, name)
	}
}

// visit is the callback of syntax.Walk. It returns false for a node whose children it walks itself,
// or skips.
func (s *scope) visit(node syntax.Node) bool {
	switch n := node.(type) {
	case *syntax.FuncDecl: // the body counts at the first call
		if n.Name != nil {
			s.functions[n.Name.Value] = n.Body
		}
		return false
	case *syntax.ParamExp:
		return s.visitParameter(n)
	case *syntax.Assign:
		if n.Value != nil {
			syntax.Walk(n.Value, s.visit) // before the variable is set, as in PATH=$PATH:bin
		}
		if n.Name != nil && !n.Naked {
			s.define(n.Name.Value)
		}
		return n.Value == nil
	case *syntax.DeclClause:
		for _, a := range n.Args {
			hasComputedName := a.Name == nil && a.Value != nil && !strings.HasPrefix(a.Value.Lit(), "-") // as in export $(cat .env)
			s.hasUnseenCode = s.hasUnseenCode || hasComputedName
			// "local x" declares a variable without a value, whereas "export x" only passes one on.
			if a.Naked && a.Name != nil && n.Variant.Value != "export" {
				s.define(a.Name.Value)
			}
		}
	case *syntax.WordIter:
		s.define(n.Name.Value)
	case *syntax.CallExpr:
		s.visitCall(n)
		return false
	case *syntax.ArithmExp:
		s.readOperands(n.X)
	case *syntax.ArithmCmd:
		s.readOperands(n.X)
	case *syntax.ParenArithm:
		s.readOperands(n.X)
	case *syntax.UnaryArithm:
		s.readOperands(n.X)
	case *syntax.BinaryArithm:
		if w, ok := n.X.(*syntax.Word); ok && n.Op == syntax.Assgn {
			s.define(w.Lit())
		}
		s.readOperands(n.X, n.Y)
	}
	return true
}

// readOperands reads the names in arithmetic, which need no dollar sign.
func (s *scope) readOperands(list ...syntax.ArithmExpr) {
	for _, x := range list {
		if w, ok := x.(*syntax.Word); ok {
			s.read(w.Lit())
		}
	}
}

// visitParameter records the variable of an expansion such as $x or ${x:-y}. It reports whether the
// walk must go on into the expansion, which it skips for a default.
func (s *scope) visitParameter(p *syntax.ParamExp) bool {
	if p.Param == nil || p.Names != 0 { // no single variable, as in ${!prefix*}
		return true
	}
	if p.Exp != nil && strings.ContainsAny(p.Exp.Op.String(), "-=+?") { // the script expects that the variable can be missing
		s.define(p.Param.Value)
		return false
	}
	s.read(p.Param.Value)
	return true
}

// visitCall follows a simple command, which can run unseen code, set variables or call a function.
func (s *scope) visitCall(call *syntax.CallExpr) {
	for _, w := range call.Args {
		syntax.Walk(w, s.visit)
	}
	for _, a := range call.Assigns {
		syntax.Walk(a, s.visit)
	}
	args := arguments(call.Args)
	s.followInnerScripts(args)
	s.noteScriptFile(args)
	switch name := builtinOf(call); {
	case name == "cd":
		s.folder = path.Join(s.folder, args[len(args)-1])
	case name == ".", name == "source", name == "eval", name == "module":
		s.hasUnseenCode = true
	case slices.Contains(variableSetters, name), name == "printf" && slices.Contains(args, "-v"):
		s.define("REPLY")
		for _, arg := range args[1:] {
			s.define(arg)
		}
	default:
		s.enterFunction(name)
	}
}
