package compat

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/credential"
	"farm/internal/sandbox"
	"farm/localfarm"
)

// current is the farm command of this checkout, built once for all tests.
var current string

func TestMain(m *testing.M) {
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "farm-compat-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	current, err = localfarm.Build(dir)
	if err == nil {
		err = os.Setenv(credential.ConfigVariable, filepath.Join(dir, "config")) // instead of the user's logins
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// commandTimeout bounds one command of the farm client, on a busy machine.
const commandTimeout = time.Minute

// dev is a running "farm dev" or "farm node".
type dev struct {
	dir   string
	addrs string   // for FARM_ADDR
	env   []string // commands need the clock of the nodes, because they check the dates of certificates
}

// readyLine matches the line that "farm dev" prints when the farm is ready. Scripts of
// users parse the addresses in it, so its format must not change.
var readyLine = regexp.MustCompile(`^farm of \d+ nodes is ready at (127\.0\.0\.1:\d+(?:,127\.0\.0\.1:\d+)*) `)

// nodeReadyLine matches the same line of "farm node".
var nodeReadyLine = regexp.MustCompile(`^ready .*\bapi=(\S+)`)

// startDev runs "farm dev" in dir until the test ends. env is added to its environment.
func startDev(t *testing.T, dir string, env []string, args ...string) *dev {
	t.Helper()
	return startDevOf(t, current, dir, env, args...)
}

// startDevOf is like startDev for another farm command.
func startDevOf(t *testing.T, binary, dir string, env []string, args ...string) *dev {
	t.Helper()
	return start(t, binary, dir, env, readyLine, append([]string{"dev", "--work-dir", t.TempDir()}, args...))
}

// startNode is like startDev, but runs one "farm node" on free ports. It ends the pause of a farm
// in the folder "restored".
func startNode(t *testing.T, dir string, env []string, args ...string) *dev {
	t.Helper()
	farm := startNodeOf(t, current, dir, env, args...)
	if slices.Contains(args, "restored") {
		farm.mustRun(t, "restore", "--unpause")
	}
	return farm
}

// startNodeOf is like startNode for another farm command.
func startNodeOf(t *testing.T, binary, dir string, env []string, args ...string) *dev {
	t.Helper()
	if len(env) == 0 { // stored farms come with a clock, and must start without a further setting
		args = append(args, "--open")
	}
	return start(t, binary, dir, env, nodeReadyLine, append([]string{"node", "--listen", "127.0.0.1:0", "--raft", "127.0.0.1:0", "--http", "off"}, args...))
}

// start runs a farm command that serves, and waits until it is ready.
func start(t *testing.T, binary, dir string, env []string, ready *regexp.Regexp, args []string) *dev {
	t.Helper()
	cmd := exec.Command(binary, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("farm %s ended with %v: %s", args[0], err, &stderr)
		}
	})
	// If the nodes are not ready in time, farm dev exits.
	line, err := bufio.NewReader(stdout).ReadString('\n')
	match := ready.FindStringSubmatch(line)
	if match == nil {
		t.Fatalf("farm %s printed %q, not the line with the addresses: %v", args[0], line, err)
	}
	return &dev{dir: dir, addrs: match[1], env: env}
}

// command returns a farm command for this farm.
func (d *dev) command(t *testing.T, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, current, args...)
	cmd.Dir, cmd.Env = d.dir, append(os.Environ(), "FARM_ADDR="+d.addrs)
	cmd.Env = append(cmd.Env, d.env...)
	return cmd
}

// run runs a farm command and returns its output without the last newline. The error
// contains the exit code.
func (d *dev) run(t *testing.T, args ...string) (string, error) {
	out, err := d.command(t, args...).CombinedOutput()
	return strings.TrimSuffix(string(out), "\n"), err
}

// allowAll returns the flags with which a node or worker runs programs and commands.
func allowAll(t *testing.T) []string {
	return []string{"--allow", "programs", "--allow", "commands", "--work-dir", t.TempDir()}
}

// needConfinement skips the test if this machine cannot confine programs and commands, unless all
// tools are required.
func needConfinement(t *testing.T) {
	t.Helper()
	err := errors.Join(sandbox.CheckPrograms(), sandbox.CheckCommands())
	if err != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip(err)
	}
}

// mustRun is like run, but fails the test after an error.
func (d *dev) mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, err := d.run(t, args...)
	if err != nil {
		t.Fatalf("farm %q: %v\n%s", args, err, out)
	}
	return out
}

// writeFile writes a file below the folder of the commands.
func (d *dev) writeFile(t *testing.T, name, text string) {
	t.Helper()
	path := filepath.Join(d.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}
