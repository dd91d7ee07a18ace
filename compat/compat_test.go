package compat

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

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
	if current, err = localfarm.Build(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// commandTimeout bounds one command of the farm client, on a busy machine.
const commandTimeout = time.Minute

// dev is a running "farm dev".
type dev struct {
	dir   string
	addrs string   // for FARM_ADDR
	env   []string // commands need the clock of the nodes, because they check the dates of certificates
}

// readyLine matches the line that "farm dev" prints when the farm is ready. Scripts of
// users parse the addresses in it, so its format must not change.
var readyLine = regexp.MustCompile(`^farm of \d+ nodes is ready at (127\.0\.0\.1:\d+(?:,127\.0\.0\.1:\d+)*) `)

// startDev runs "farm dev" in dir until the test ends. env is added to its environment.
func startDev(t *testing.T, dir string, env []string, args ...string) *dev {
	t.Helper()
	if testing.Short() {
		t.Skip("starts real nodes")
	}
	cmd := exec.Command(current, append([]string{"dev"}, args...)...)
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
			t.Errorf("farm dev ended with %v: %s", err, &stderr)
		}
	})
	// If the nodes are not ready in time, farm dev exits.
	line, err := bufio.NewReader(stdout).ReadString('\n')
	match := readyLine.FindStringSubmatch(line)
	if match == nil {
		t.Fatalf("farm dev printed %q, not the line with the addresses: %v", line, err)
	}
	return &dev{dir: dir, addrs: match[1], env: env}
}

// run runs a farm command and returns its output without the last newline. The error
// contains the exit code.
func (d *dev) run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, current, args...)
	cmd.Dir, cmd.Env = d.dir, append(os.Environ(), "FARM_ADDR="+d.addrs)
	cmd.Env = append(cmd.Env, d.env...)
	out, err := cmd.CombinedOutput()
	return strings.TrimSuffix(string(out), "\n"), err
}
