package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/localfarm"
	"farm/tasks"
)

const counterPackage = `package counter

type Step struct{ size int }

type Counter struct{ Steps []Step }

func (c *Counter) Add(n int) (sum int) {
	c.Steps = append(c.Steps, Step{n})
	for _, s := range c.Steps {
		sum += s.size
	}
	return sum
}

func Twice(n int) int { return 2 * n }
`

// A farm with a node of release 0.5 refuses methods. After the upgrade, a worker of that release runs the functions
// of the same program and cells on its fields, but gets no method.
func TestMethodsDuringAnUpgrade(t *testing.T) {
	needConfinement(t)
	old, dir := releaseBinary(t, released.Level5), t.TempDir()
	u := goUser{t: t, ctx: t.Context()}
	nodes, err := localfarm.Start(u.ctx, localfarm.ClusterOptions{Dir: t.TempDir(), Binary: current, Binaries: []string{"", "", old}})
	u.ok(err)
	t.Cleanup(func() { u.ok(nodes.Stop()) })
	u.Client, err = tasks.Options{Token: nodes.Token()}.Dial(u.ctx, nodes.Addrs()...)
	u.ok(err)
	defer u.Close()
	u.ok(os.WriteFile(filepath.Join(dir, "counter.go"), []byte(counterPackage), 0o600))
	program, err := u.Build(u.ctx, dir, tasks.BuildOptions{})
	u.ok(err)
	add := program.Method("Counter.Add", 5)
	add.Namespace = "a"
	_, err = u.Run(u.ctx, add)
	u.refused(err, "methods of programs need feature level 6")

	u.ok(nodes.Upgrade(u.ctx, 2, current))
	for level := 0; level < 6; time.Sleep(50 * time.Millisecond) {
		status, err := u.Status(u.ctx)
		u.ok(err)
		level = status.Level
	}
	token, _, err := u.CreateToken(u.ctx, tasks.TokenOptions{Role: tasks.RoleWorker})
	u.ok(err)
	worker := exec.CommandContext(u.ctx, old, append([]string{"worker", "--join", strings.Join(nodes.Addrs(), ","), "--label", "side=old"}, allowAll(t)...)...)
	tokenFile := filepath.Join(t.TempDir(), "worker.token")
	u.ok(os.WriteFile(tokenFile, []byte(token), 0o600))
	worker.Args = append(worker.Args, "--token-file", tokenFile)
	defer startWorker(t, worker)()
	onOld := map[string]string{"side": "old"}
	run := func(task tasks.Task) *tasks.Info {
		info, err := u.Run(u.ctx, task)
		u.ok(err)
		return info
	}
	run(add)
	run(tasks.Task{Namespace: "a", Source: "Steps[0].size++", Labels: onOld}) // the old worker now holds the namespace
	u.equal(string(run(add).Value), "11")
	add.Labels = onOld
	waiting, err := u.Submit(u.ctx, add)
	u.ok(err)
	u.equal(string(run(tasks.Task{Program: program, Call: "Twice", Inputs: []json.RawMessage{[]byte("4")}, Labels: onOld}).Results[0]), "8")
	info, err := u.Get(u.ctx, waiting.ID)
	u.ok(err)
	u.equal(info.State, tasks.Queued)
}
