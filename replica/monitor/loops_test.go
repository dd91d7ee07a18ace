package monitor

import (
	"testing"

	"farm/scheduler"
)

func TestFiguresOfLoops(t *testing.T) {
	o := newObserved(t)
	loop := &scheduler.OpenStep{ID: "heat", Group: []string{"a"}, Rounds: 3, Task: &scheduler.Submit{Kind: scheduler.Run}}
	o.apply(0, &scheduler.RaiseLevel{Level: scheduler.NewestLevel}, loop)
	o.expect(`loops{state="running"} 1`, `loops{state="failed"} 0`)
}
