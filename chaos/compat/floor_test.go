package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The archives 0.10-three-*.tar.gz have a secured local farm of three nodes. It was killed or
// stopped right after a loop with --store-every had printed its random numbers, which are in
// walk.txt, and while a job was folding the squares of 1 to 400. tails.txt has the last entry of
// each node's state and log.
//
// The rules of the floor would drop the loop's last reports, and draw other numbers. So the nodes
// must replay their logs at level 10, and so must a fourth node, which receives the log from its
// first entry.
func TestThreeNodesBelowTheFloor(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	for _, end := range []string{"killed", "stopped"} {
		t.Run(end, func(t *testing.T) {
			stored := unpackSecured(t, "testdata/stored/0.10-three-"+end+".tar.gz", time.Minute)
			stored.mustRun(t, "verify", ".farm/n3")
			farm := startDev(t, stored.dir, stored.env, "--slots", "4")
			checkWalkAndSquares(t, farm)
			fourth := startNode(t, farm.dir, farm.env, "--data", "n4", "--join", farm.addrs, "--secret", ".farm/secret", "--no-work")
			checkWalkAndSquares(t, fourth)
			awaitOneHash(t, farm, 4)
		})
	}
}

// A backup of the killed nodes contains the entries that their states lack.
func TestBackupOfThreeNodesBelowTheFloor(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	stored := unpackSecured(t, "testdata/stored/0.10-three-killed.tar.gz", time.Minute)
	stored.mustRun(t, "backup", "--data", ".farm", "tails.backup")
	stored.mustRun(t, "restore", "--data", "restored", "--keep-tokens", "tails.backup")
	checkWalkAndSquares(t, startNode(t, stored.dir, stored.env, "--data", "restored", "--slots", "8"))
}

func checkWalkAndSquares(t *testing.T, farm *dev) {
	t.Helper()
	const inputs = 400
	seen := strings.Fields(readText(t, farm.dir, "walk.txt"))
	farm.mustRun(t, "task", "wait", "walk")
	farm.mustRun(t, "job", "wait", "squares")
	for _, c := range []struct {
		namespaces, variable string
		want                 []string
	}{
		{"walk{0..2}", "x", seen},
		{"walk{0..2}", "heard", []string{seen[2], seen[0], seen[1]}},
		{"squares", "count", []string{fmt.Sprint(inputs)}},
		{"squares", "total", []string{fmt.Sprint(inputs * (inputs + 1) * (2*inputs + 1) / 6)}},
	} {
		got := strings.Fields(farm.mustRun(t, "get", "-o", "{{json .value}}", c.namespaces, c.variable))
		if !slices.Equal(got, c.want) {
			t.Errorf("%s in %s is %v, want %v", c.variable, c.namespaces, got, c.want)
		}
	}
}

// awaitOneHash waits until a number of nodes have applied the same entries, and have the same
// state.
func awaitOneHash(t *testing.T, farm *dev, nodes int) {
	t.Helper()
	for end := time.Now().Add(commandTimeout); ; time.Sleep(100 * time.Millisecond) {
		states := strings.Fields(farm.mustRun(t, "status", "-o", "{{range .nodes}}{{if .hash}}{{.applied}}:{{.hash}} {{end}}{{end}}"))
		if len(states) == nodes && len(slices.Compact(slices.Clone(states))) == 1 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the %d nodes have the states %v", nodes, states)
		}
	}
}
