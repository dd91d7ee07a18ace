package shell

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// misread returns the first construct in a script that bash knows and the /bin/sh of many systems
// does not, or "". The script can have placeholders.
func misread(script string) string {
	file := parseTemplate(script)
	documents := map[*syntax.Word]bool{}
	for node := range syntax.Preorder(file) {
		if r, ok := node.(*syntax.Redirect); ok {
			documents[r.Hdoc] = true
		}
		if construct := onlyBash(node, documents); construct != "" {
			return construct
		}
	}
	return ""
}

// onlyBash names the construct of a node if only bash has it. documents are the words that are
// here-documents.
func onlyBash(node syntax.Node, documents map[*syntax.Word]bool) string {
	switch n := node.(type) {
	case *syntax.Redirect:
		return onlyBashRedirect(n)
	case *syntax.ProcSubst:
		return n.Op.String() + "…)"
	case *syntax.TestClause:
		return "[[ … ]]"
	case *syntax.ArithmCmd, *syntax.CStyleLoop:
		return "((…))"
	case *syntax.LetClause:
		return "let"
	case *syntax.ArrayExpr:
		return "arrays"
	case *syntax.ExtGlob:
		return n.Op.String() + "…)"
	case *syntax.BinaryCmd:
		return when(n.Op == syntax.PipeAll, "|&")
	case *syntax.SglQuoted:
		return when(n.Dollar, "$'…'")
	case *syntax.DblQuoted:
		return when(n.Dollar, `$"…"`)
	case *syntax.ArithmExp:
		return when(n.Bracket, "$[…]")
	case *syntax.FuncDecl:
		return when(n.RsrvWord, "function")
	case *syntax.Assign:
		return when(n.Append, "+=")
	case *syntax.DeclClause:
		return when(n.Variant.Value == "declare" || n.Variant.Value == "typeset", n.Variant.Value)
	case *syntax.ParamExp:
		return onlyBashParameter(n)
	case *syntax.CallExpr:
		return onlyBashCall(constants(n.Args))
	case *syntax.Word:
		return when(!documents[n] && hasBraceExpansion(n), "{a,b} and {1..9}")
	}
	return ""
}

// when returns the construct if the condition holds, and otherwise "".
func when(condition bool, construct string) string {
	if condition {
		return construct
	}
	return ""
}

func hasBraceExpansion(w *syntax.Word) bool {
	split := &syntax.Word{Parts: slices.Clone(w.Parts)}
	syntax.SplitBraces(split)
	return slices.ContainsFunc(split.Parts, func(part syntax.WordPart) bool {
		_, ok := part.(*syntax.BraceExp)
		return ok
	})
}

func onlyBashRedirect(r *syntax.Redirect) string {
	// >&2 is portable, but >&file is not.
	toFile := r.Op == syntax.DplOut && strings.Trim(r.Word.Lit(), "0123456789-") != ""
	return when(toFile || r.Op == syntax.RdrAll || r.Op == syntax.AppAll || r.Op == syntax.WordHdoc, r.Op.String())
}

// bashVariables are set by bash, but not by /bin/sh.
var bashVariables = []string{"RANDOM", "SECONDS", "PIPESTATUS", "BASHPID", "BASH_SOURCE", "BASH_REMATCH", "EPOCHSECONDS", "EPOCHREALTIME", "UID", "EUID"}

var caseChanges = []syntax.ParExpOperator{syntax.UpperFirst, syntax.UpperAll, syntax.LowerFirst, syntax.LowerAll}

func onlyBashParameter(p *syntax.ParamExp) string {
	switch {
	case p.Index != nil:
		return "arrays"
	case p.Slice != nil:
		return "${NAME:FROM}"
	case p.Repl != nil:
		return "${NAME/OLD/NEW}"
	case p.Excl:
		return "${!NAME}"
	case p.Exp != nil && slices.Contains(caseChanges, p.Exp.Op):
		return "${NAME" + p.Exp.Op.String() + "}"
	}
	return ""
}

func onlyBashCall(args []string) string {
	if len(args) == 0 {
		return ""
	}
	switch args[0] {
	case "source", "shopt", "pushd", "popd", "mapfile", "readarray", "disown":
		return args[0]
	case "echo":
		return when(len(args) > 1 && slices.Contains([]string{"-e", "-ne", "-en"}, args[1]), "echo -e")
	case "test", "[":
		return when(slices.Contains(args, "=="), "== in a test")
	case "set":
		return when(slices.Contains(args, "pipefail"), "pipefail")
	}
	return ""
}
