package worker

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/work/kinds"
)

func TestArgumentsHaveJSONOnlyIfAReceiverMayNeedIt(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	need := kinds.LevelCapability(kinds.ArgumentsLevel)
	for _, engine := range namespace.Engines() {
		for i, c := range []struct {
			argument, parameter  string
			inNamespace, hasJSON bool
		}{
			{"make([]float64, 100)", "[]float32", false, true},
			{"make([]float64, 100)", "[]float32", true, false},
			{"make([]P, 100)", "[]struct{ Y, X float32 }", true, false},
			{"make([]time.Time, 100)", "[]time.Time", true, true},
			{"make([]int8, 100)", "[]int", true, true},
		} {
			task := fmt.Sprint(engine, i)
			source := `import ("farm"; "time"); type P struct{ X, Y float64 }; var _ time.Time; farm.Send("b", "F", ` + c.argument + ")"
			in := withEngine(engine, l.inPrivate(task, source))
			if c.inNamespace {
				in = withEngine(engine, l.inNamespace(task+"s", 1, task, source, loadOf(0, 0)))
			}
			l.send(in)
			report := l.report(task, 1)
			if len(report.Submits) != 1 {
				t.Fatalf("%s: %v", task, report)
			}
			m := report.Submits[0]
			if lacksJSON(m.Work) == c.hasJSON || slices.Contains(m.Needs, need) == c.hasJSON {
				t.Errorf("%s: %d bytes of JSON, and the needs %q", task, len(m.Work.Inputs[0]), m.Needs)
			}
			receiver := `import "time"; var _ time.Time; func F(x ` + c.parameter + ") int { return len(x) }"
			l.send(withEngine(engine, l.inNamespace(task, 1, task+"d", receiver, loadOf(0, 0))))
			l.send(assign(&api.Assign{Task: task + "m", Attempt: 1, Namespace: task, Epoch: 1, Work: encode(m.Work), Order: l.nextOrder()}))
			if o := l.report(task+"m", 1).Outcome; string(o.Value) != "100" {
				t.Errorf("%s: the receiver has %v", task, o)
			}
		}
	}
}
