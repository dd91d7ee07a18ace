package scheduler

import "testing"

func TestOnlyLoopsThatCouldHaveStretchesAreMeasured(t *testing.T) {
	for name, x := range map[string]struct {
		level uint64
		loop  *OpenStep
		want  string
	}{
		"without the flag": {storedStretches, loopOf(9, false), "l"},
		"with the flag":    {storedStretches, stretchedLoop(9, false), ""},
		"earlier level":    {storedStretches - 1, loopOf(9, false), ""},
	} {
		s := newSceneOfLevel(t, x.level)
		s.do(x.loop)
		part := s.state.StepDetails("l", nil).CellIDs[0]
		if got, _ := s.state.LoopWithoutStretches(part); got != x.want || s.state.Task(part) == nil {
			t.Errorf("%s: the part %s is measured for the loop %q, want %q", name, part, got, x.want)
		}
	}
}
