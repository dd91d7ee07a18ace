package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// This file finds the new lines of a checkout with git. Some rules apply only to those lines, so
// that older code need not be rewritten for them.

// baseline is the commit whose lines are exempt from rulesForNewCode.
const baseline = "56ad95f08"

// changes has the lines in which a checkout differs from a commit, without their white space.
type changes struct {
	added   map[string]map[int]string // by path and line number
	removed map[string]bool           // the texts of the removed lines of all files
}

// hasNewLine reports whether a range of lines has a new or changed one. A line that has only moved
// is not new, even if it comes from another file.
func (c changes) hasNewLine(path string, first, last int) bool {
	for line := first; line <= last; line++ {
		if text := c.added[path][line]; text != "" && !c.removed[text] {
			return true
		}
	}
	return false
}

// changesSince compares the Go files below root with a commit. It includes uncommitted changes and
// untracked files.
func changesSince(root, commit string) (changes, error) {
	c := changes{added: map[string]map[int]string{}, removed: map[string]bool{}}
	diff, err := git(root, "diff-index", "--patch", "--unified=0", "--relative", commit, "--", "*.go")
	if err != nil {
		return c, fmt.Errorf("cannot find the new lines, which needs a clone with the commit %s: %w", commit, err)
	}
	c.readDiff(diff)
	untracked, err := git(root, "ls-files", "-z", "--others", "--exclude-standard", "--", "*.go")
	if err != nil {
		return c, err
	}
	isNUL := func(r rune) bool { return r == 0 } // -z ends each path with this character
	for path := range strings.FieldsFuncSeq(untracked, isNUL) {
		source, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			return c, err
		}
		for i, text := range strings.Split(string(source), "\n") {
			c.add(path, i+1, text)
		}
	}
	return c, nil
}

// hunkHeader matches a line like "@@ -7,2 +9,3 @@". Its group is the number of the first new line.
var hunkHeader = regexp.MustCompile(`^@@ -\S+ \+(\d+)`)

// readDiff adds the lines of a unified diff without context.
func (c changes) readDiff(diff string) {
	var path string // of the current file
	var line int    // number of the next added line in that file
	inHeader := true
	for text := range strings.Lines(diff) {
		hunk := hunkHeader.FindStringSubmatch(text)
		switch {
		case strings.HasPrefix(text, "diff "):
			inHeader = true
		case hunk != nil:
			inHeader = false
			line, _ = strconv.Atoi(hunk[1])
		case inHeader: // the last line of a file's header has the new path
			path = strings.TrimSpace(strings.TrimPrefix(text, "+++ b/"))
		case text[0] == '-':
			c.removed[withoutSpace(text[1:])] = true
		case text[0] == '+':
			c.add(path, line, text[1:])
			line++
		}
	}
}

func (c changes) add(path string, line int, text string) {
	if c.added[path] == nil {
		c.added[path] = map[int]string{}
	}
	c.added[path][line] = withoutSpace(text)
}

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// git runs git in a folder, and returns its output.
func git(folder string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("git", append([]string{"-C", folder, "-c", "core.quotePath=false"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
