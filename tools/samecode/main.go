// Command samecode reports the Go files whose code differs between a Git revision and
// the working tree. Comments and layout do not count, so it prints nothing after a change
// that only rewrites comments:
//
//	go run ./tools/samecode HEAD
//
// Comments that tools read, such as //go:build and the output of examples, count as code.
// The exit status is 1 if any code differs, and 2 after an error.
package main

import (
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// directive matches comments that change what a tool does.
var directive = regexp.MustCompile(`^//(go:|line |export |nolint|\s*\+build|\s*Code generated |\s*(Unordered )?[Oo]utput:)|^/\*line `)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: samecode REVISION")
		os.Exit(2)
	}
	changed, err := changedFiles(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "samecode:", err)
		os.Exit(2)
	}
	for _, line := range changed {
		fmt.Println(line)
	}
	if len(changed) > 0 {
		os.Exit(1)
	}
}

// changedFiles returns one line for each Go file whose code differs from revision.
func changedFiles(revision string) ([]string, error) {
	names, err := git("diff", "--name-only", "--no-renames", "--relative", "-z", revision, "--", "*.go")
	if err != nil {
		return nil, err
	}
	var changed []string
	for name := range strings.SplitSeq(strings.TrimSuffix(names, "\x00"), "\x00") {
		if name == "" {
			continue
		}
		after, err := os.ReadFile(name)
		if err != nil {
			changed = append(changed, name+": removed")
			continue
		}
		before, err := git("show", revision+":./"+name)
		if err != nil {
			changed = append(changed, name+": new")
			continue
		}
		if line := firstDifference([]byte(before), after); line > 0 {
			changed = append(changed, fmt.Sprintf("%s:%d: code differs", name, line))
		}
	}
	return changed, nil
}

func git(args ...string) (string, error) {
	out, err := exec.Command("git", args...).Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("git %s: %s", args[0], strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}

// firstDifference compares the code of two versions of a file. It returns the line of the first
// difference in the later version, or 0 if there is none.
func firstDifference(before, after []byte) int {
	oldTokens, newTokens := tokens(before), tokens(after)
	for i, t := range newTokens {
		if i >= len(oldTokens) || oldTokens[i].text != t.text {
			return t.line
		}
	}
	if len(oldTokens) > len(newTokens) { // the end of the file was removed
		lastLine := 1
		for _, t := range newTokens {
			lastLine = max(lastLine, t.line)
		}
		return lastLine
	}
	return 0
}

// codeToken is a token of Go or a directive, with the line on which it begins.
type codeToken struct {
	text string
	line int
}

// tokens returns the code of a file without its comments, except for directives. After an
// "Output:" line, the rest of an example's comment is a directive too.
func tokens(src []byte) []codeToken {
	file := token.NewFileSet().AddFile("", -1, len(src))
	var s scanner.Scanner
	s.Init(file, src, nil, scanner.ScanComments)
	var code []codeToken
	inExampleOutput := false
	for {
		pos, kind, text := s.Scan()
		switch kind {
		case token.EOF:
			return code
		case token.COMMENT:
			if !inExampleOutput && !directive.MatchString(text) {
				continue
			}
			inExampleOutput = inExampleOutput || strings.Contains(strings.ToLower(text), "output:")
		case token.SEMICOLON:
			text = ";" // a line break or a typed semicolon
		default:
			inExampleOutput = false
			text = kind.String() + text
		}
		code = append(code, codeToken{text, file.Line(pos)})
	}
}
