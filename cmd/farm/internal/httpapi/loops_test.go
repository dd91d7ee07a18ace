package httpapi

import (
	"testing"

	"farm/tasks"
)

func testLoops(t *testing.T, u user) {
	u.send("GET loops", "", 200, `"loops":[]`)
	u.send("GET loops/none?wait=1m", "", 404)
	start := func(id, source string, rounds int) {
		group := u.farm.View(id+"0", id+"1")
		must(group.Exec(t.Context(), "n := 0"))(t)
		must(group.Step(t.Context(), tasks.Task{ID: id, Source: source}, tasks.StepOptions{Rounds: rounds, Detach: true}))(t)
	}
	start("count", "n += 2; n", 3)
	u.send("GET loops/count?wait=2m", "", 200, `"state":"succeeded"`, `"namespaces":"count{0..1}"`, `"done":3`, `"value":6`, `{"round":2,"value":4}`)
	start("broken", `n++; if n == 2 { panic("too hot") }`, 3)
	u.send("GET loops/broken?wait=2m", "", 200, `"state":"failed"`, `"done":1`, `too hot`)
	start("endless", "n++", 1e8)
	u.send("GET loops/endless?wait=50ms", "", 200, `"state":"running"`)
	must(u.farm.StopLoop(t.Context(), "endless"))(t)
	u.send("GET loops/endless?wait=2m", "", 200, `"state":"cancelled"`)

	list := decode[LoopList](t, u.send("GET loops", "", 200))
	if len(list.Loops) != 2 || list.Loops[0].ID != "broken" || len(list.Finished) != 1 || list.Finished[0].ID != "count" {
		t.Errorf("the list is %+v", list)
	}
	check(t, u.farm.DropLoop(t.Context(), "broken"))
}
