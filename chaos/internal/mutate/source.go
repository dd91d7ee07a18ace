package mutate

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
)

// sourceFile is a Go file, cut at the braces of its functions.
type sourceFile struct {
	outsideBodies []string // the text before each body, and after the last one
	functions     []function
}

// function is one function of a sourceFile.
type function struct {
	results string // as in the declaration
	body    string // without its braces
	faults  string // statements that run a faulty body instead
}

// parse cuts the text of a Go file at the braces of its functions.
func parse(name, text string) (*sourceFile, error) {
	tree, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	span := func(from, to token.Pos) string { return text[from-tree.FileStart : to-tree.FileStart] }
	file := &sourceFile{}
	cutAt := tree.FileStart // where the text after the previous body begins
	for _, decl := range tree.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		file.outsideBodies = append(file.outsideBodies, span(cutAt, f.Body.Lbrace+1))
		file.functions = append(file.functions, function{
			results: strings.TrimSpace(span(f.Type.Params.End(), f.Body.Lbrace)),
			body:    span(f.Body.Lbrace+1, f.Body.Rbrace),
		})
		cutAt = f.Body.Rbrace
	}
	file.outsideBodies = append(file.outsideBodies, span(cutAt, tree.FileEnd))
	return file, nil
}

// text returns the content of the file with its faults.
func (s *sourceFile) text() string {
	var text strings.Builder
	text.WriteString(s.outsideBodies[0])
	for i, f := range s.functions {
		text.WriteString(f.faults + f.body + s.outsideBodies[i+1])
	}
	return text.String()
}

// addFault lets the function run another body if the numbered fault is turned on. It puts a test of
// the variable switchName before the original body.
func (f *function) addFault(fault int, body string) {
	if body == f.body {
		return
	}
	// A function literal keeps the meaning of named results and labels.
	call := fmt.Sprintf("return func() %s {%s}()", f.results, body)
	if f.results == "" {
		call = fmt.Sprintf("func() {%s}()\nreturn", body)
	}
	f.faults += fmt.Sprintf("\nif %s == \"%d\" {\n%s\n}\n", switchName, fault, call)
}
