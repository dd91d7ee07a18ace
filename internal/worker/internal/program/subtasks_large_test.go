package program

import (
	"slices"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
)

func TestSubtasksWithLargeSharedFiles(t *testing.T) {
	for _, c := range []struct {
		size   uint64
		wanted bool
	}{{1 << 30, false}, {1<<30 + 100, true}} {
		x := &execution{attached: &api.Attachments{Shared: &api.Manifest{Size: c.size}}}
		x.attempt.Attempt = &attempts.Attempt{Assign: &api.Assign{}, Work: &api.Work{}}
		m := &api.Submit{Work: &api.Work{}}
		x.addProgram(m)
		if slices.Contains(m.Needs, "level:5") != c.wanted || (m.Attached.Shared == nil) != c.wanted {
			t.Errorf("%+v: the subtask is %v", c, m)
		}
	}
}
