package warning

import (
	"strings"
	"testing"
	"time"
)

func TestRemedy(t *testing.T) {
	for want, o := range map[string]Straggler{
		`"farm worker stop w"`:                      {},
		`"--chunk 1"`:                               {Inputs: 32},
		`the input may just be slow`:                {Inputs: 1},
		`"farm node drain n"`:                       {Node: "n"},
		`"--id j --speculate"`:                      {CanSpeculate: true},
		`on worker v, and "farm task show j.1" has`: {FailedOn: "v"},
	} {
		o.Job, o.Task, o.Worker = "j", "j.1", "w"
		if got := StragglerRemedy(o); !strings.Contains(got, want) || strings.Contains(got, "--speculate") != o.CanSpeculate {
			t.Errorf("%+v has the remedy %s; want %s", o, got, want)
		}
	}
}

func TestRemedyForABatchThatWillYield(t *testing.T) {
	for age, namesDrain := range map[time.Duration]bool{10 * time.Second: false, yieldGracePeriod: true} {
		got := StragglerRemedy(Straggler{Node: "n", Inputs: 32, WillYield: true, Age: age})
		if !strings.Contains(got, "free slots") || strings.Contains(got, "--chunk") || strings.Contains(got, "drain") != namesDrain {
			t.Errorf("after %v, the remedy is: %s", age, got)
		}
	}
}
