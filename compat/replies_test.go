package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/localfarm"
	"farm/tasks"
)

const showPackage = `package show

import (
	"farm"
	"time"
)

type hold struct {
	Who  string
	seat int
}

type Show struct{ Seats []int }

func (s *Show) Hold(side string) []string {
	labels := map[string]string{"side": side}
	timer := farm.SendWith(farm.Task{Namespace: "a", Call: "Show.Release", Delay: time.Millisecond, Labels: labels}, farm.Needs{}, hold{"ann", 7})
	reply := farm.SendWith(farm.Task{Namespace: "a", Call: "Show.Reply", After: []string{timer}, Labels: labels}, farm.Needs{}, timer)
	farm.Input(hold{"ann", 7})
	farm.Input(hold{"bob", 8})
	return []string{timer, reply}
}

func (s *Show) Release(h hold) hold { return hold{h.Who, h.seat + 1} }

func (s *Show) Reply(id string) (int, error) {
	var lossy, exact hold
	if err := farm.Result(id, &lossy); err != nil {
		return 0, err
	}
	err := farm.ExactResult(id, &exact)
	return exact.seat, err
}
`

// Timers and replies keep unexported fields. A worker of release 0.6 runs such a timer, and refuses the calls that it lacks.
func TestExactTimersAndReplies(t *testing.T) {
	needConfinement(t)
	old, dir := releaseBinary(t, released.Level6), t.TempDir()
	u := goUser{t: t, ctx: t.Context()}
	nodes, err := localfarm.Start(u.ctx, localfarm.ClusterOptions{Dir: t.TempDir(), Binary: current, Nodes: 1})
	u.ok(err)
	t.Cleanup(func() { u.ok(nodes.Stop()) })
	u.Client, err = tasks.Options{Token: nodes.Token()}.Dial(u.ctx, nodes.Addrs()...)
	u.ok(err)
	defer u.Close()
	token, _, err := u.CreateToken(u.ctx, tasks.TokenOptions{Role: tasks.RoleWorker})
	u.ok(err)
	tokenFile := filepath.Join(t.TempDir(), "worker.token")
	u.ok(os.WriteFile(tokenFile, []byte(token), 0o600))
	for side, binary := range map[string]string{"old": old, "new": current} {
		args := []string{"worker", "--join", strings.Join(nodes.Addrs(), ","), "--label", "side=" + side, "--token-file", tokenFile}
		startWorker(t, exec.CommandContext(u.ctx, binary, append(args, allowAll(t)...)...))
	}
	u.ok(os.WriteFile(filepath.Join(dir, "show.go"), []byte(showPackage), 0o600))
	program, err := u.Build(u.ctx, dir, tasks.BuildOptions{})
	u.ok(err)
	hold := func(sender, receiver string) (*tasks.Info, error) {
		task := program.Method("Show.Hold", receiver)
		task.Namespace, task.Labels = "a", map[string]string{"side": sender}
		return u.Run(u.ctx, task)
	}
	var ids []string

	info, err := hold("new", "new")
	u.ok(err)
	u.equal(strings.Count(info.Stderr, "warning: farm.Input drops the field seat"), 1)
	u.ok(info.Decode(&ids))
	reply, err := u.Wait(u.ctx, ids[1])
	u.ok(err)
	u.equal(string(reply.Value), "8")
	u.equal(strings.Count(reply.Stderr, "warning: farm.Result cannot set the field seat"), 1)

	info, err = hold("new", "old")
	u.ok(err)
	u.ok(info.Decode(&ids))
	timer, err := u.Wait(u.ctx, ids[0])
	u.ok(err)
	var got struct {
		Who  string
		seat int
	}
	u.ok(timer.Decode(&got))
	u.equal(got.seat, 8)
	_, err = u.Wait(u.ctx, ids[1])
	u.refused(err, "only the JSON of the result")

	_, err = hold("old", "new")
	u.refused(err, "this worker runs an older version of farm")
}
