// Package shell reads the scripts of --shell, --bash and sh -c. It puts values into them as text,
// finds what /bin/sh would misread, and finds the programs, the variables and the words of a
// script. It never starts a process or reads a file.
//
// A value is the text that an input gives to a placeholder such as {}. The shell must never run a
// value as code. To learn how a value must be quoted, the package parses the script with a mark in
// the position of each value. The syntax around a mark is the place of that value, such as "inside
// double quotes". An inner script is one that a command passes to another shell, as with sh -c.
package shell

import (
	"regexp"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"
)

func parse(script string) (*syntax.File, error) {
	return syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(strings.NewReader(script), "")
}

// parseFor parses a script with the syntax of bash. For another shell, which can read "((" as two
// subshells, it tries POSIX syntax too. With an error, it returns an empty file.
func parseFor(script string, isBash bool) (*syntax.File, error) {
	file, err := parse(script)
	if err != nil && !isBash {
		file, err = syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(script), "")
	}
	if err != nil {
		return &syntax.File{}, err
	}
	return file, nil
}

// masked replaces each byte of a placeholder in parseTemplate, so that all offsets stay valid.
const masked = "\x01"

var placeholders = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$?\{[-\pL\d_]*[./#]{0,3}\}`) })

// parseTemplate parses a script that can have placeholders. It returns an empty script for one that
// bash cannot read.
func parseTemplate(script string) *syntax.File {
	file, err := parse(placeholders().ReplaceAllStringFunc(script, func(braces string) string {
		// ${name} is a variable of the shell, and no placeholder.
		if braces[0] == '$' {
			return braces
		}
		return strings.Repeat(masked, len(braces))
	}))
	if err != nil {
		return &syntax.File{}
	}
	return file
}

// constant returns the text of a word, or "" if an input or the shell may change it.
func constant(w *syntax.Word) string {
	var text strings.Builder
	for _, part := range w.Parts {
		switch p := part.(type) {
		case *syntax.Lit:
			hasBracketPattern := p.Value != "[" && strings.Contains(p.Value, "[") // "[" alone is a command
			if strings.ContainsAny(p.Value, `\*?{~`) || hasBracketPattern {
				return ""
			}
			text.WriteString(p.Value)
		case *syntax.SglQuoted:
			if p.Dollar {
				return ""
			}
			text.WriteString(p.Value)
		case *syntax.DblQuoted:
			inner := (&syntax.Word{Parts: p.Parts}).Lit()
			if inner == "" || strings.Contains(inner, `\`) {
				return ""
			}
			text.WriteString(inner)
		default:
			return ""
		}
	}
	if strings.Contains(text.String(), masked) {
		return ""
	}
	return text.String()
}

// constants returns the constant of each word.
func constants(words []*syntax.Word) []string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = constant(w)
	}
	return texts
}
