package worker

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/api"
)

func TestReportNamesWholeVariables(t *testing.T) {
	l := startLarge(t, newMemoryParts(), withRealChildren)
	load := loadOf(0, 0)
	for i, step := range []struct {
		source string
		void   bool
		want   []string // besides the encodings of new and loaded variables
	}{
		{source: "x, y, small := make([]byte, 2<<20), make([]byte, 2<<20), make([]byte, 500<<10)"},
		{source: "x[7]++; y[7]++; small[7]++"},
		{source: "x[8]++; small[8]++; panic(1)"},
		{source: "x[9]++; y[9]++; small[9]++", want: []string{"s.x discarded"}},
		{source: "x[10]++"},
		{source: "x[11]++; y[11]++", void: true},
		{source: "x[12]++", want: []string{"s.x process"}},
		{source: "x[13]++; y[13]++", want: []string{"s.y process"}},
	} {
		task := fmt.Sprint("t", i)
		l.send(l.inNamespace("s", 1, task, step.source, load))
		report := l.report(task, 1)
		load = nil
		if step.void {
			l.send(voided(task, 1))
		} else {
			l.send(settled(task, 1))
		}
		if got := avoidableSteps(report); !slices.Equal(got, step.want) {
			t.Errorf("%s: the report has the steps %q, want %q", step.source, got, step.want)
		}
		if n := len(report.Outcome.Slow); i == 0 && n != 2 {
			t.Errorf("two new large variables have %d steps", n)
		}
	}
}

func avoidableSteps(report *api.Complete) (steps []string) {
	for _, s := range report.Outcome.Slow {
		if s.Cause != "new" {
			steps = append(steps, s.Namespace+"."+s.Variable+" "+s.Cause)
		}
	}
	return steps
}
