package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/dev/released"
	"farm/localfarm"
	"farm/tasks"
)

const bufferPackage = `package buffer

type Buffer struct{ Data []byte }

func (b *Buffer) Bump() int {
	if b.Data == nil {
		b.Data = make([]byte, 2<<20)
	}
	b.Data[0]++
	return int(b.Data[0])
}
`

// A program tells only new workers about its slow steps. Any leader stores the steps that these workers report.
func TestSlowStepsDuringAnUpgrade(t *testing.T) {
	needConfinement(t)
	old, dir := releaseBinary(t, released.Level6), t.TempDir()
	u := goUser{t: t, ctx: t.Context()}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	options := localfarm.ClusterOptions{Dir: t.TempDir(), Binary: current, Binaries: []string{old, old, ""}}
	options.NodeArgs = func(i int) []string { return []string{"--label", fmt.Sprint("node=", i)} }
	nodes, err := localfarm.Start(u.ctx, options)
	must(err)
	t.Cleanup(func() { u.ok(nodes.Stop()) })
	u.Client, err = tasks.Options{Token: nodes.Token()}.Dial(u.ctx, nodes.Addrs()...)
	must(err)
	defer u.Close()
	must(os.WriteFile(filepath.Join(dir, "buffer.go"), []byte(bufferPackage), 0o600))
	program, err := u.Build(u.ctx, dir, tasks.BuildOptions{})
	must(err)

	places := []string{"0", "2", "1", "2"}
	for i, node := range places {
		task := program.Method("Buffer.Bump")
		task.ID, task.Namespace, task.Labels = fmt.Sprint("t", i), "a", map[string]string{"node": node}
		info, err := u.Run(u.ctx, task)
		must(err)
		u.equal(string(info.Value), fmt.Sprint(i+1))
	}
	must(nodes.Upgrade(u.ctx, 0, current))
	must(nodes.Upgrade(u.ctx, 1, current))
	for i, node := range places {
		info, err := u.Get(u.ctx, fmt.Sprint("t", i))
		must(err)
		if hasSteps := len(info.Slow) > 0; hasSteps != (node == "2") {
			t.Errorf("the task on node %s has the steps %+v", node, info.Slow)
		}
	}
}
