package problem

import (
	"testing"
	"time"

	"farm/internal/api"
)

func TestStalledJobIsAProblem(t *testing.T) {
	f := healthy()
	late := &api.Straggler{Job: "night", Task: "night.7", Worker: "lab2", First: 7, Inputs: 1, Input: `"secret"`, Age: int64(MaxStall) - 1, Typical: int64(1234567 * time.Microsecond)}
	f.Overview.Stalling = []*api.Straggler{late}
	if found := Find(f); len(found) > 0 {
		t.Errorf("%v", found)
	}
	late.Age++
	const want = "job night waits for a straggler: input 7 has run for 10m0s on worker lab2, and a typical input takes 1.23s"
	if found := Find(f); len(found) != 1 || found[0].Kind != string(Slow) || found[0].Message != want || found[0].Task != "night.7" {
		t.Errorf("%v", found)
	}
}
