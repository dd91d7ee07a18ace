// Package testcmd runs the programs and prepares the files that tests of installations need.
package testcmd

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Full reports whether tests may compile farm in ways that the build cache does not have.
var Full = flag.Bool("full", false, "compile farm as a release, from a Git host, and under another module path")

// Checkout is the folder of farm, for the tests of the commands in this module.
const Checkout = "../../.."

// Need skips the test if a program is missing. With FARM_TEST_TOOLS=required the test fails
// instead.
func Need(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Skip(t, err.Error())
		}
	}
}

// Skip skips a test that this machine cannot run, or fails it with FARM_TEST_TOOLS=required.
func Skip(t *testing.T, reason string) {
	t.Helper()
	if os.Getenv("FARM_TEST_TOOLS") == "required" {
		t.Fatal(reason)
	}
	t.Skip(reason)
}

// Run runs a program in dir, and returns its standard output. The program must succeed.
func Run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	return Output(t, cmd)
}

// Output is Run for a prepared command.
func Output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// Commit commits all files of a folder, in a new repository if it has none.
func Commit(t *testing.T, dir string) {
	t.Helper()
	Run(t, dir, "git", "init")
	Run(t, dir, "git", "config", "maintenance.auto", "false") // it would change the folder in the background
	Run(t, dir, "git", "add", ".")
	Run(t, dir, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", "commit", "--allow-empty", "-m", "Test")
}

// Read returns the content of a file.
func Read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// Write writes an executable file, and creates the folders above it.
func Write(t *testing.T, path, content string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = os.WriteFile(path, []byte(content), 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Contains reports an error for each part that text lacks.
func Contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%.2000s", part, text)
		}
	}
}
