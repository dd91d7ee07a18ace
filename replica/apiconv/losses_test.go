package apiconv

import (
	"strings"
	"testing"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestLossesAreShown(t *testing.T) {
	w := newJobWorld(t, 1)
	submit, err := Submit(&api.Submit{Id: "t", Needs: []string{"label:a=b"}, FailAfterLosses: 2, Work: &api.Work{Source: "1"}})
	if err != nil {
		t.Fatal(err)
	}
	w.do(submit)
	start := func(incarnation uint64) {
		w.do(&record.WorkerUp{Worker: "spot", Incarnation: incarnation, Slots: 64, Has: []string{"label:a=b"}})
	}
	for incarnation := range uint64(2) {
		start(incarnation + 1)
		alone, lone := ShowTask("t")(w.State).GetTask().Alone, Worker(w.Worker("spot"), true, "").LoneTask
		if second := incarnation == 1; alone != second || (lone == "t") != second {
			t.Errorf("after %d losses the task runs alone: %v, and the worker names %q", incarnation, alone, lone)
		}
	}
	start(3)
	v := ShowTask("t")(w.State).GetTask()
	if v.Alone || v.Error.GetKind() != "lost" || !strings.Contains(v.Error.GetMessage(), "which is 2: --fail-after-losses") {
		t.Errorf("%v", v)
	}
}
