package oracle

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/syntax"
)

// script is the shell code of a case.
type script struct {
	Steps  []step
	Farm   []string // further flags of "farm dev"
	NoFarm bool     // the script starts its farm itself, or lets its commands do that
	Root   bool     // only root can run it
	Page   bool     // it comes from a page, whose reader does not see a failure at the beginning of a pipeline
}

// step is one statement of a script. Its name is its first line, and is unique in the script.
type step struct {
	Name, Code string
	Exits      []int // the exit codes that the release may have in the first round
}

var exitsComment = regexp.MustCompile(`^(.*) # exits((?: \d+)+)$`)

// add appends the statements of some shell code. A statement must succeed with the release, unless
// a comment such as "# exits 1" ends its first line.
func (s *script) add(code string) error {
	file, err := syntax.NewParser(syntax.KeepComments(true)).Parse(strings.NewReader(code), "")
	if err != nil {
		return err
	}
	// A step lasts until the next line on which a statement begins, so that it includes its
	// here-documents.
	var starts []int
	for i, statement := range file.Stmts {
		sharesLine := i > 0 && file.Stmts[i-1].End().Line() == statement.Pos().Line()
		if !sharesLine {
			starts = append(starts, int(statement.Pos().Line())-1)
		}
	}
	lines := strings.Split(code, "\n")
	ends := append(slices.Clone(starts), len(lines))[1:]
	for i, start := range starts {
		own := lines[start:ends[i]]
		for len(own) > 1 && isComment(own[len(own)-1]) {
			own = own[:len(own)-1]
		}
		s.addStep(own[0], strings.Join(own, "\n"))
	}
	return nil
}

func isComment(line string) bool {
	return line == "" || strings.HasPrefix(line, "# ")
}

func (s *script) addStep(firstLine, code string) {
	next := step{Code: code, Exits: []int{0}}
	name := strings.TrimSpace(firstLine)
	if match := exitsComment.FindStringSubmatch(name); match != nil {
		name, next.Exits = match[1], nil
		for word := range strings.FieldsSeq(match[2]) {
			exit, _ := strconv.Atoi(word) // the pattern admits only digits
			next.Exits = append(next.Exits, exit)
		}
	}
	next.Name = name
	for n := 2; slices.ContainsFunc(s.Steps, func(other step) bool { return other.Name == next.Name }); n++ {
		next.Name = fmt.Sprintf("%s (%d)", name, n)
	}
	s.Steps = append(s.Steps, next)
}

// addFile appends a step that saves a file, relative to the first folder of the script.
func (s *script) addFile(name, content string) {
	code := fmt.Sprintf("mkdir -p \"$PROJECT/%s\"\ncat >\"$PROJECT/%s\" <<'END_OF_FILE'\n%sEND_OF_FILE\n", filepath.Dir(name), name, content)
	s.addStep("save "+name, code)
}

// whenSteady returns the script with a first step that waits until its farm has started completely.
// In the second round, that includes a node that the first round has killed.
func (s *script) whenSteady() script {
	const wait = "eventually steady"
	waiting := *s
	if !s.NoFarm {
		waiting.Steps = append([]step{{Name: wait, Code: wait, Exits: []int{0}}}, s.Steps...)
	}
	return waiting
}

func (s *script) mentions(text string) bool {
	return slices.ContainsFunc(s.Steps, func(st step) bool { return strings.Contains(st.Code, text) })
}

// key identifies a run of the script with a version, and with a release in $RELEASE.
func (s *script) key(v, release *version) string {
	return digest(fmt.Sprint(s.Steps, s.Farm, s.NoFarm, v.digest, release.digest))
}

// checkRelease returns an error unless the release has done what the script is for. Two versions
// that both refuse a command, or both do nothing, would otherwise look like a successful
// comparison.
func (s *script) checkRelease(records []record) error {
	for i, st := range s.Steps {
		r := records[i]
		unseen := s.Page && strings.Contains(st.Code, " | ") && r.Stdout != ""
		if !unseen && !slices.Contains(st.Exits, r.Exit) {
			return fmt.Errorf("%s: exit code %d instead of %v\n%s", st.Name, r.Exit, st.Exits, r.Stderr)
		}
	}
	if !slices.ContainsFunc(records, func(r record) bool { return r.Stdout != "" }) {
		return errors.New("no command has printed anything")
	}
	return nil
}

var (
	caseHeading = regexp.MustCompile(`(?m)^## (\S+)\n`)
	setting     = regexp.MustCompile(`(?m)^#: (\S+) ?(.*)$`)
)

// corpusScripts returns the cases of testdata/corpus. Each begins with a line "## NAME", and can
// have these lines:
//
//	#: farm FLAGS      further flags of "farm dev"
//	#: no-farm         no farm runs at the start
//	#: root            the case is skipped for other users
func corpusScripts(t *testing.T) map[string]script {
	files, err := filepath.Glob("testdata/corpus/*.sh")
	check(t, err)
	scripts := map[string]script{}
	for _, file := range files {
		text := readFile(t, file)
		bodies := caseHeading.Split(text, -1)[1:]
		for i, heading := range caseHeading.FindAllStringSubmatch(text, -1) {
			name := "corpus/" + strings.TrimSuffix(filepath.Base(file), ".sh") + "/" + heading[1]
			if _, ok := scripts[name]; ok {
				t.Fatalf("two cases are called %s", name)
			}
			s, err := parseCase(bodies[i])
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			scripts[name] = s
		}
	}
	return scripts
}

func parseCase(text string) (script, error) {
	var s script
	for _, line := range setting.FindAllStringSubmatch(text, -1) {
		switch name, value := line[1], line[2]; name {
		case "farm":
			s.Farm = strings.Fields(value)
		case "no-farm":
			s.NoFarm = true
		case "root":
			s.Root = true
		default:
			return s, fmt.Errorf("unknown setting %q", name)
		}
	}
	err := s.add(text)
	return s, err
}
