package problem

import (
	"testing"

	"farm/internal/api"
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

// An alert fires for the kind loop. A wait must neither cause nor hide it.
func TestWaitingRoundHasItsOwnKind(t *testing.T) {
	for want, l := range map[string]*api.Step{
		"round ":      {},
		"loop ":       {Problem: "a task of round 2 has failed or was cancelled"},
		"loop round ": {State: "running", StoreEvery: 1, LossesInRow: 3},
	} {
		l.Id = "heat"
		got := ""
		for _, p := range Find(Facts{Loops: []*api.Step{l}, RoundWaits: map[string]string{"heat": "round 2 waits for worker w"}}) {
			got += p.Kind + " "
		}
		if got != want {
			t.Errorf("the kinds are %q, want %q", got, want)
		}
	}
}
