package compat

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

const archivePackage = `package archive

import "farm"

type Document struct{ Text string "farm:\"-\"" }

type Archive struct{ Length int }

func (a *Archive) Add(d Document) { a.Length += len(d.Text) }

func (a *Archive) Forward() Document {
	farm.Send("other", "Archive.Add", Document{"text"})
	return Document{"text"}
}
`

func startNodeForPrograms(t *testing.T) *dev {
	needConfinement(t)
	node := args{"node", "--listen", "127.0.0.1:0", "--raft", "127.0.0.1:0", "--http", "off", "--data", "data", "--slots", "2"}
	return start(t, current, t.TempDir(), nil, nodeReadyLine, append(node, "--allow", "programs", "--work-dir", t.TempDir()))
}

// In release 0.6, a field with the tag farm:"-" travels in arguments and results.
func TestUnsentFieldsAreNamed(t *testing.T) {
	farm, dir := startNodeForPrograms(t), filepath.Join(t.TempDir(), "archive")
	writeFolder(t, dir, map[string]string{"archive.go": archivePackage})
	u := goUser{t: t, ctx: t.Context()}
	var err error
	u.Client, err = tasks.Dial(u.ctx, farm.addrs)
	u.ok(err)
	defer u.Close()
	program, err := u.Build(u.ctx, dir, tasks.BuildOptions{})
	u.ok(err)
	type document struct {
		Text string `farm:"-"`
	}
	u.warns("the field Text of compat.document", func() { program.Method("Archive.Add", document{"text"}) })

	forward := program.Method("Archive.Forward")
	forward.Namespace, forward.ID = "a", "forward"
	_, err = u.Run(u.ctx, forward)
	u.ok(err)
	out, err := farm.program(t, current, "task", "wait", forward.ID).CombinedOutput()
	u.ok(err)
	u.equal(strings.Count(string(out), "arrives empty in an argument"), 1)
	u.equal(strings.Count(string(out), "arrives empty in the result"), 1)
}

// The command of release 0.6 does not replace the package farm of the module by its runtime.
func TestOldCommandWithTheNewLibrary(t *testing.T) {
	old, farm, dir := releaseBinary(t, released.Level6), startNodeForPrograms(t), filepath.Join(t.TempDir(), "archive")
	checkout, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	goMod := "module archive\n\ngo 1.26.0\n\nrequire farm v0.0.0\n\nreplace farm => " + checkout + "\n"
	writeFolder(t, dir, map[string]string{"archive.go": archivePackage, "go.mod": goMod, "go.sum": readText(t, "..", "go.sum")})
	if out, err := exec.CommandContext(t.Context(), "go", "-C", dir, "list", "-mod=mod", "-deps").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out, _ := farm.program(t, old, "submit", "--ns", "a", "--call", "Archive.Forward", dir).CombinedOutput()
	if !strings.Contains(string(out), "upgrade the command") {
		t.Errorf("the command does not say that it is too old: %s", out)
	}
}
