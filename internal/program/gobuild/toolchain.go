package gobuild

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"farm/internal/program/runtimesrc"
)

// stopDelay is the time that the go command gets to clean up after an interrupt.
const stopDelay = 3 * time.Second

// ErrNoGo means that the go command is missing or too old.
var ErrNoGo = errors.New("a program needs Go " + runtimesrc.MinGo[2:] + " or later on this machine (https://go.dev/dl)")

// oldestProcessors replaces the user's choice of an instruction set. A worker states only its
// architecture, so a program must start on every processor of that architecture.
var oldestProcessors = []string{"GOAMD64=v1", "GOARM64=v8.0"}

// maxLazyBytes is the size of an executable up to which its next build gets lazyGCEnv.
const maxLazyBytes = 16 << 20

// lazyGCEnv returns the variables with which the go command and its tools collect garbage only
// when they have 512 MiB, unless the user has chosen otherwise. That saves a fifth of the time of
// a build after an edit. A tool that needs more memory would collect all the time, so only small
// work gets these variables. They do not change the executable.
func lazyGCEnv() []string {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return nil
	}
	return []string{"GOGC=off", "GOMEMLIMIT=512MiB"}
}

// toolchain is the Go that the go command selects in a folder.
type toolchain struct {
	command string // path of its go command
	// The results of "go env".
	GOROOT, GOVERSION, GOMOD, GOWORK, GOFLAGS, GOEXPERIMENT, GOCACHE, GOMODCACHE string
}

// findToolchain asks the go command of the PATH, which may switch to the release that go.mod names.
func findToolchain(ctx context.Context, dir string) (*toolchain, error) {
	command, err := exec.LookPath("go")
	if err != nil {
		return nil, fmt.Errorf("there is no command go in the PATH: %w", ErrNoGo)
	}
	t := &toolchain{command: command}
	out, err := t.run(ctx, dir, nil, "env", "-json", "GOROOT", "GOVERSION", "GOMOD", "GOWORK", "GOFLAGS", "GOEXPERIMENT", "GOCACHE", "GOMODCACHE")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out, t); err != nil {
		return nil, fmt.Errorf("%s does not answer \"go env -json\" with JSON: %w", command, ErrNoGo)
	}
	if version.Compare(t.language(), runtimesrc.MinGo) < 0 {
		return nil, fmt.Errorf("%s is %s: %w", command, cmp.Or(t.GOVERSION, "too old"), ErrNoGo)
	}
	// Later runs use the go command of the selected release, which then need not switch.
	if selected, err := exec.LookPath(filepath.Join(t.GOROOT, "bin", "go")); err == nil {
		t.command = selected
	}
	return t, nil
}

var languageVersion = regexp.MustCompile(`go1\.\d+`)

// language returns the version of the language, such as "go1.27".
func (t *toolchain) language() string { return languageVersion.FindString(t.GOVERSION) }

// hasModule reports whether a go.mod is in the folder or above it.
func (t *toolchain) hasModule() bool { return t.GOMOD != "" && t.GOMOD != os.DevNull }

// flagWord matches a word of GOFLAGS, which may be in quotes as a whole.
var flagWord = regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)

// flag returns the values that GOFLAGS has for a flag.
func (t *toolchain) flag(name string) (values []string) {
	for _, word := range flagWord.FindAllString(t.GOFLAGS, -1) {
		if len(word) > 1 && (word[0] == '"' || word[0] == '\'') {
			word = word[1 : len(word)-1]
		}
		if value, ok := strings.CutPrefix(strings.TrimLeft(word, "-"), name+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

// lastFlag returns the value of a flag in GOFLAGS that takes effect, or "".
func (t *toolchain) lastFlag(name string) string {
	values := t.flag(name)
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}

// linkFlags returns the user's flags for the linker, with those that leave out the data for
// debuggers. Stack traces do not need this data, which is a third of an executable. For each
// package, go uses only the last -ldflags that applies, so each flag repeats -s -w.
func (t *toolchain) linkFlags() []string {
	flags := []string{"-ldflags=-s -w"}
	for _, value := range t.flag("ldflags") {
		flags = append(flags, "-ldflags="+strings.TrimSpace(value+" -s -w"))
	}
	return flags
}

// experimentEnv returns the variable that gives the runtime encoding/json/jsontext, if the user's
// GOEXPERIMENT removes that package. Otherwise it returns nil, because an executable records the
// variable, and a repeated command must build the same bytes.
func (t *toolchain) experimentEnv() []string {
	experiments := strings.Split(t.GOEXPERIMENT, ",")
	if !slices.Contains(experiments, "nojsonv2") && !slices.Contains(experiments, "none") {
		return nil
	}
	return []string{"GOEXPERIMENT=" + t.GOEXPERIMENT + ",jsonv2"} // the last word wins
}

// goError is the standard error of a go command that has failed.
type goError string

func (e goError) Error() string { return string(e) }

// newCmd returns a go command with further environment variables.
func (t *toolchain) newCmd(ctx context.Context, dir string, env []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, t.command, args...)
	cmd.Dir = dir
	cmd.Env = slices.Concat(cmd.Environ(), []string{"GO111MODULE=on"}, t.experimentEnv(), env)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = stopDelay
	return cmd
}

// run runs the go command, and returns its standard output.
func (t *toolchain) run(ctx context.Context, dir string, env []string, args ...string) ([]byte, error) {
	cmd := t.newCmd(ctx, dir, env, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	switch {
	case err == nil:
		return out, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case stderr.Len() == 0:
		return nil, fmt.Errorf("%s %s: %w", t.command, args[0], err)
	}
	return nil, goError(strings.TrimSpace(stderr.String()))
}
