package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// In each of these loops, round 5 cannot end while the variable stuck is true.
func TestSecondCancelEndsARoundThatCannotEnd(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	loopFarm{t, dir}.want(0, "", "", "queue", "set", "--concurrency", "99", "limited") // its loops do not use the fast path
	const setup = `import ("farm"; "time"); n, stuck := 0, true
func Ping() { if names, me := farm.Group(); stuck { farm.Send(names[1-me], "Ping") } }`
	for id, row := range map[string]struct{ queue, every, obstacle, state string }{
		"sprint":   {"default", "1h", `Ping()`, "cancelled"},
		"stretch":  {"limited", "1h", `Ping()`, "cancelled"},
		"hanging":  {"default", "1h", `time.Sleep(time.Hour)`, "cancelled"},
		"ordinary": {"default", "1ms", `Ping()`, "failed"},
		"waiting":  {"default", "1ms", `farm.Wait(!stuck)`, "failed"},
	} {
		t.Run(id, func(t *testing.T) {
			t.Parallel()
			f, group := loopFarm{t, dir}, id+"{0..1}"
			f.want(0, "", "", "exec", group, setup)
			cell := `n++; if _, me := farm.Group(); stuck && me == 0 && farm.Round() == 5 { ` + row.obstacle + ` }`
			f.want(0, "", "", "exec", "--detach", "--id", id, "--queue", row.queue, "--rounds", "9", "--store-every", row.every, group, cell)
			await(t, "round 5", func() bool {
				return strings.Contains(runProcess(t, dir, "", "task", "show", id).out, "round 5 of 9")
			})
			f.want(0, "", "keep the rounds before it: farm task cancel "+id, "task", "cancel", id)
			f.want(0, "", "", "task", "cancel", id)
			f.want(exitFailed, row.state+" 4", "", "task", "wait", "-o", "{{.state}} {{.done}}", id)
			if row.state == "cancelled" {
				f.want(0, id+"0: 4\n"+id+"1: 4\n", "", "get", group, "n")
			}

			f.want(0, "", "", "set", group, "stuck", "false")
			f.want(0, "", "", "task", "retry", id)
			f.want(0, "", "after round 9", "task", "wait", id)
			f.want(0, id+"0: 9\n"+id+"1: 9\n", "", "get", group, "n")
		})
	}
}

func TestFirstCancelStopsALoop(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := loopFarm{t, t.TempDir()}
	startFarm(t, f.dir)
	f.want(0, "", "", "exec", "a{0..1}", "n := 0")
	loop := []string{"exec", "--detach", "--id", "a", "--rounds", "1000000000"}

	f.want(0, "", "", append(loop, "--cpus", "999", "a{0..1}", "n++")...)
	f.want(0, "", "has stopped after round 0", "task", "cancel", "a")

	f.want(0, "", "", append(loop, "a{0..1}", "n++")...)
	await(t, "unstored rounds", func() bool {
		return strings.Contains(runProcess(t, f.dir, "", "task", "show", "a").out, "the namespaces show round")
	})
	done := f.want(0, "", "", "task", "cancel", "-o", `{{if eq .state "cancelled"}}{{.done}}{{end}}`, "a")
	f.want(0, "a0: "+done+"\na1: "+done+"\n", "", "get", "a{0..1}", "n")
}
