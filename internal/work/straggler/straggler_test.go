package straggler

import (
	"strings"
	"testing"
)

func TestRemedy(t *testing.T) {
	for want, o := range map[string]Options{
		`"farm worker stop w"`:                      {},
		`"--chunk 1"`:                               {Inputs: 32},
		`the input may just be slow`:                {Inputs: 1},
		`"farm node drain n"`:                       {Node: "n"},
		`"--id j --speculate"`:                      {CanSpeculate: true},
		`on worker v, and "farm task show j.1" has`: {FailedOn: "v"},
	} {
		o.Job, o.Task, o.Worker = "j", "j.1", "w"
		if got := Remedy(o); !strings.Contains(got, want) || strings.Contains(got, "--speculate") != o.CanSpeculate {
			t.Errorf("%+v has the remedy %s; want %s", o, got, want)
		}
	}
}
