package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/internal/testutil/tier"
)

// The archives in this file have logs that must be replayed under the rules of the releases that
// wrote them. Their loops draw random numbers, so work that is dropped and done again gives other
// values than the user has seen. Each archive has the folder n1 of an open farm, and text files
// with the values that the release has printed.

// The node was killed right after its client had printed the result of a loop, so the end of that
// loop is only in the log. Both the node and a backup of its folder keep the result.
func TestStoredTails(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	for _, release := range []string{"0.10", "0.11", "0.12"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			farm := unpackOpen(t, "testdata/stored/"+release+"-killed.tar.gz")
			farm.verifyCopy(t)
			farm.mustRun(t, "backup", "--data", "copy", "tail.backup")
			farm.mustRun(t, "restore", "--data", "restored", "tail.backup")
			walk := strings.Fields(readText(t, farm.dir, "walk.txt"))
			for _, data := range []string{"n1", "restored"} {
				t.Run(data, func(t *testing.T) {
					farm.startFolder(t, data).follow(t, []step{
						prints("loop", anything, "task", "wait", "walk"),
						shows("its end", "succeeded 6 6:"+walk[0], "{{.state}} {{.done}} {{.value_round}}:{{.value}}", "walk"),
						hasValues("its values", strings.Join(walk, " "), "walk{0..2}", "x"),
						hasValues("effect of its last messages", walk[2]+" "+walk[0]+" "+walk[1], "walk{0..2}", "heard"),
					})
				})
			}
		})
	}
}

// A release and the one before it have run in the same folder, and its log still begins with the
// first entry. A node that joins replays all of it, and gets the same state.
func TestStoredLogForANewNode(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	for _, release := range []string{"0.11", "0.12"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			checkLogForANewNode(t, unpackOpen(t, "testdata/stored/"+release+"-upgraded.tar.gz"))
		})
	}
}

func checkLogForANewNode(t *testing.T, stopped *dev) {
	stopped.verifyCopy(t)
	first := stopped.startFolder(t, "n1")
	second := startNode(t, stopped.dir, stopped.env, "--data", "n2", "--join", first.addrs, "--slots", "2")
	first.mustRun(t, "submit", "-c", "1")
	const (
		nodes    = "{{$a := index .nodes 0}}{{$b := index .nodes 1}}"
		compared = nodes + "{{if and $a.hash $b.hash (eq $a.applied $b.applied)}}{{eq $a.hash $b.hash}}{{end}}"
	)
	first.awaitOutput(t, "true", "status", "-o", compared)
	for _, n := range []string{"1", "2"} { // the work of the first and of the second release
		printed := func(name string) string { return readText(t, stopped.dir, name+n+".txt") }
		second.follow(t, []step{
			shows("loop with --store-every", "succeeded 6", "{{.state}} {{.done}}", "walk"+n),
			hasValues("its values", printed("walk"), "walk"+n+"-{0..2}", "x"),
			shows("plain loop", "succeeded 3", "{{.state}} {{.done}}", "plain"+n),
			hasValues("its values", printed("plain"), "plain"+n+"-{0..2}", "x"),
			prints("fold", printed("draws"), "get", "draws"+n, "total"),
		})
	}
}

// unpackOpen is like unpackSecured for an open farm.
func unpackOpen(t *testing.T, archive string) *dev {
	t.Helper()
	dir := t.TempDir()
	unpack(t, archive, dir)
	return &dev{dir: dir, env: []string{clock.Variable + "=" + clockAt(t, madeAt(t, dir).Add(15*time.Minute))}}
}

// verifyCopy copies the folder n1 to the folder "copy", and verifies it there. So a node finds n1
// as the release has left it.
func (d *dev) verifyCopy(t *testing.T) {
	t.Helper()
	if err := os.CopyFS(filepath.Join(d.dir, "copy"), os.DirFS(filepath.Join(d.dir, "n1"))); err != nil {
		t.Fatal(err)
	}
	d.mustRun(t, "verify", "copy")
}
