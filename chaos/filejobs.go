package chaos

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
)

// This file has the code of the two jobs of the scenario "files": a compiled program and a shell
// script. files.go runs them. The inputs are divided into phases, each with a gate file. Input N
// writes the first half of the file N.out, waits at the gate of its phase, and writes the rest. The
// file ends with a line that has N and a number that differs for each attempt. That line is also
// the result.

// fileJobSpec describes one of these jobs.
type fileJobSpec struct {
	kind   string
	inputs int // number of inputs, unless the scenario is short
	// prepare writes the code and the inputs into the client's folder, and returns the client's
	// arguments.
	prepare func(j *fileJob) (verb string, args []string, err error)
	// body returns the content of an input's file before its last line.
	body func(n int) []byte
	// printed returns the expected output of the client, given the results.
	printed func(lines []string) string
}

var programJobSpec = fileJobSpec{
	kind:    "program",
	inputs:  1_000,
	prepare: prepareProgram,
	body:    inverted,
	printed: func(lines []string) string { // the value of the fold Add, which sums the numbers from 0
		return fmt.Sprintf("%q\n", fmt.Sprintf("%d results, sum %d", len(lines), len(lines)*(len(lines)-1)/2))
	},
}

var commandJobSpec = fileJobSpec{
	kind:    "command",
	inputs:  10_000,
	prepare: prepareCommand,
	body:    func(int) []byte { return []byte("begun\n") },
	printed: func(lines []string) string { return strings.Join(lines, "") },
}

// programSource is the source of the compiled program, which inverts the bits of its input file.
const programSource = `package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"time"
)

func Invert(path string) (string, error) {
	var n int
	if _, err := fmt.Sscanf(path, "in/%d.in", &n); err != nil {
		return "", err
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	for i := range b {
		b[i] = ^b[i]
	}
	name := fmt.Sprint(n, ".out")
	if err := os.WriteFile(name, b[:len(b)/2], 0o644); err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(fmt.Sprint("gates/JOB.", n/PHASE)); err == nil {
			break
		}
		if _, err := os.Stat("gates/JOB.all"); err == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	line := fmt.Sprintln(n, rand.Uint64())
	return line, os.WriteFile(name, append(b, line...), 0o644)
}

var results, sum int

func Add(line string) string {
	var n int
	fmt.Sscan(line, &n)
	results, sum = results+1, sum+n
	return fmt.Sprintf("%d results, sum %d", results, sum)
}

func main() {}
`

// commandScript is the script of the command job. While it waits, it starts a process in another
// session, which only the worker can end.
const commandScript = `#!/bin/sh
echo begun >$1.out
gate=gates/JOB.$(($1 / PHASE))
if [ ! -e $gate ]; then
	$(command -v setsid) sleep 3600 >/dev/null 2>&1 &
	until [ -e $gate ] || [ -e gates/JOB.all ]; do sleep 0.1; done
fi
read id </proc/sys/kernel/random/uuid || id=$$.$FARM_ATTEMPT
echo $1 $id >>$1.out
echo $1 $id
`

// code fills in the placeholders of programSource or commandScript: JOB is the ID of the job, and
// PHASE the number of inputs in a phase.
func (j *fileJob) code(text string) []byte {
	return []byte(strings.NewReplacer("JOB", j.id, "PHASE", fmt.Sprint(j.phaseInputs())).Replace(text))
}

// inputContent returns the file of an input of the program. One in eight has several chunks.
func inputContent(n int) []byte {
	b := make([]byte, 100+n)
	if n%8 == 0 {
		b = make([]byte, 700<<10)
	}
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(b) // it never fails
	return b
}

// inverted returns the file of an input with all bits inverted.
func inverted(n int) []byte {
	b := inputContent(n)
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

func inputName(n int) string { return fmt.Sprintf("in/%05d.in", n) }

func prepareProgram(j *fileJob) (string, []string, error) {
	files := map[string][]byte{"invert/go.mod": []byte("module invert\n\ngo 1.26\n"), "invert/main.go": j.code(programSource)}
	if err := writeFiles(j.dir, files); err != nil {
		return "", nil, err
	}
	for n := range j.inputs {
		if err := writeFiles(j.dir, map[string][]byte{inputName(n): inputContent(n)}); err != nil {
			return "", nil, err
		}
	}
	return "map", []string{"--call", "Invert", "--files", "in/*.in", "--fold", j.id + ":Add", "./invert"}, nil
}

func prepareCommand(j *fileJob) (string, []string, error) {
	err := writeFiles(j.dir, map[string][]byte{"step": j.code(commandScript)})
	return "run", []string{"--grid", fmt.Sprintf("n=0..%d", j.inputs-1), "--", "./step", "{n}"}, err
}

// writeFiles writes files below a folder, and creates the missing folders. Scripts become
// executable.
func writeFiles(dir string, files map[string][]byte) error {
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		mode := os.FileMode(0o600)
		if bytes.HasPrefix(content, []byte("#!/")) {
			mode = 0o700
		}
		if err := os.WriteFile(path, content, mode); err != nil {
			return err
		}
	}
	return nil
}

// outputProblems checks the output files in a folder, and returns a text for each problem. Each
// file must be whole. lines has the results of the job, or is nil while the job runs. With results,
// the folder must have exactly one file for each, from the same attempt.
func (s *fileJobSpec) outputProblems(dir string, lines []string) (problems []string) {
	hasEnded := lines != nil
	entries, err := os.ReadDir(dir)
	if err != nil && (hasEnded || !os.IsNotExist(err)) {
		return []string{err.Error()}
	}
	found := 0
	for _, e := range entries {
		var n int
		if _, err := fmt.Sscanf(e.Name(), "%d.out", &n); err != nil || (hasEnded && n >= len(lines)) {
			if hasEnded { // until then, the temporary folder of a killed client may be there
				problems = append(problems, fmt.Sprintf("%s is not an output of the job", e.Name()))
			}
			continue
		}
		found++
		content, err := os.ReadFile(filepath.Join(dir, e.Name()))
		last, whole := bytes.CutPrefix(content, s.body(n))
		switch {
		case err != nil:
			problems = append(problems, err.Error())
		case !whole || !isLineOf(n, string(last)):
			problems = append(problems, fmt.Sprintf("%s is not whole: it has %d bytes", e.Name(), len(content)))
		case hasEnded && string(last) != lines[n]:
			problems = append(problems, fmt.Sprintf("%s ends with %q, but the result %q is from another attempt", e.Name(), last, lines[n]))
		}
	}
	if hasEnded && found != len(lines) {
		problems = append(problems, fmt.Sprintf("%d of %d outputs have arrived", found, len(lines)))
	}
	return problems
}

// isLineOf reports whether a text is a result of input n.
func isLineOf(n int, text string) bool {
	return strings.HasPrefix(text, fmt.Sprint(n, " ")) && strings.Index(text, "\n") == len(text)-1
}

// resultLine returns the line in a result of either job.
func resultLine(result json.RawMessage) (line string) {
	_ = json.Unmarshal(result, &line) // an empty line fails the checks
	return line
}
