package httpapi

import (
	"testing"
	"time"

	"farm/internal/dev/tier"
	"farm/localfarm"
	"farm/tasks"
)

func TestStopOfALoop(t *testing.T) {
	tier.Gate(t)
	u := startFarm(t, localfarm.ClusterOptions{Nodes: 1}).user(t, 0)
	cell := tasks.Task{ID: "hanging", Source: `import ("farm"; "time"); if farm.Round() == 4 { time.Sleep(time.Hour) }`}
	options := tasks.StepOptions{Rounds: 9, StoreEvery: time.Hour, Detach: true}
	must(u.farm.View("hang0", "hang1").Step(t.Context(), cell, options))(t)
	for must(u.farm.Loop(t.Context(), cell.ID))(t).RunningRound < 4 {
		time.Sleep(50 * time.Millisecond)
	}
	keyed := u.with("Idempotency-Key", "stop")
	keyed.send("POST tasks/hanging/cancel", "", 200, `"state":"running"`, `"stopping":true`)
	keyed.send("POST tasks/hanging/cancel?wait=8s", "", 200, `"state":"running"`, `"stopping":true`)
	u.send("POST tasks/hanging/cancel?wait=2m", "", 200, `"state":"cancelled"`, `"done":3`)
	u.send("GET tasks/hanging", "", 200, `"state":"cancelled"`, `"done":3`)
	u.send("POST tasks/no-such-loop/cancel", "", 404, "there is no task")
}
