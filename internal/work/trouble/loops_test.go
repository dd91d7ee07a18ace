package trouble

import (
	"testing"

	"farm/api"
)

func TestThreeLossesInARowAreAProblem(t *testing.T) {
	const problem = "loop heat has lost its unstored rounds 3 times in a row: worker w was lost"
	for name, c := range map[string]struct {
		change func(*api.Step)
		want   string
	}{
		"three losses":     {func(*api.Step) {}, problem},
		"two since stores": {func(l *api.Step) { l.LossesInRow = 2 }, ""},
		"stopped":          {func(l *api.Step) { l.State = "cancelled" }, ""},
		"without the flag": {func(l *api.Step) { l.StoreEvery = 0 }, ""},
		"ordinary rounds":  {func(l *api.Step) { l.StoresBecause = "it has a deployment" }, ""},
	} {
		l := &api.Step{Id: "heat", State: "running", StoreEvery: 1, Losses: 9, LossesInRow: 3, LastLoss: "worker w was lost"}
		c.change(l)
		got := ""
		for _, p := range Find(Facts{Loops: []*api.Step{l}}) {
			got += p.Message
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
