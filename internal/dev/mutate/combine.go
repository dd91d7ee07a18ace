package mutate

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// switchName is the variable of a package in which the linker puts the number of a fault.
const switchName = "chosenFault"

// combination is the source of farm with many faults, each behind a switch.
type combination struct {
	root  string
	files map[string]*sourceFile
}

// sourceFile is a Go file, cut at the braces of its functions.
type sourceFile struct {
	pkg       string
	between   []string // the text before each body, and after the last one
	functions []function
}

type function struct {
	results string // as in the declaration
	body    string // without its braces
	faults  string // statements that run a faulty body instead
}

// add puts a fault behind a switch. It reports false if the edited files differ outside the bodies of functions.
func (c *combination) add(fault int, edited map[string]string) (bool, error) {
	bodies := map[*function]string{}
	for name, text := range edited {
		original, err := c.file(name)
		if err != nil {
			return false, err
		}
		faulty, err := parse(name, text)
		if err != nil {
			return false, err
		}
		if !slices.Equal(original.between, faulty.between) {
			return false, nil
		}
		for i, f := range faulty.functions {
			if f.body != original.functions[i].body {
				bodies[&original.functions[i]] = f.body
			}
		}
	}
	for f, body := range bodies {
		// A function literal keeps the meaning of named results and labels.
		call := fmt.Sprintf("return func() %s {%s}()", f.results, body)
		if f.results == "" {
			call = fmt.Sprintf("func() {%s}()\nreturn", body)
		}
		f.faults += fmt.Sprintf("\nif %s == \"%d\" {\n%s\n}\n", switchName, fault, call)
	}
	return true, nil
}

func (c *combination) file(name string) (*sourceFile, error) {
	if f := c.files[name]; f != nil {
		return f, nil
	}
	text, err := os.ReadFile(filepath.Join(c.root, name))
	if err != nil {
		return nil, err
	}
	c.files[name], err = parse(name, string(text))
	return c.files[name], err
}

// texts returns the contents of the files with faults, and of the files that declare the switches.
func (c *combination) texts() map[string]string {
	texts := map[string]string{}
	for name, file := range c.files {
		var text strings.Builder
		text.WriteString(file.between[0])
		for i, f := range file.functions {
			text.WriteString(f.faults + f.body + file.between[i+1])
		}
		texts[name] = text.String()
		texts[path.Join(path.Dir(name), "chosenfault.go")] = fmt.Sprintf("package %s\n\nvar %s string\n", file.pkg, switchName)
	}
	return texts
}

func parse(name, text string) (*sourceFile, error) {
	tree, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	span := func(from, to token.Pos) string { return text[from-tree.FileStart : to-tree.FileStart] }
	file := &sourceFile{pkg: tree.Name.Name}
	done := tree.FileStart
	for _, decl := range tree.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		file.between = append(file.between, span(done, f.Body.Lbrace+1))
		file.functions = append(file.functions, function{
			results: strings.TrimSpace(span(f.Type.Params.End(), f.Body.Lbrace)),
			body:    span(f.Body.Lbrace+1, f.Body.Rbrace),
		})
		done = f.Body.Rbrace
	}
	file.between = append(file.between, span(done, tree.FileEnd))
	return file, nil
}
