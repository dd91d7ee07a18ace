package farmtest

import (
	"errors"
	"slices"
	"testing"

	"farm"
)

// Ring passes the greatest position to the right.
type Ring struct {
	Most   int
	Rounds []int // in which a message has arrived
}

func (r *Ring) Pass(failIn int) error {
	if farm.Round() == failIn {
		return errors.New("broken")
	}
	names, me := farm.Group()
	r.Most = max(r.Most, me)
	farm.To(names[(me+1)%len(names)]).Send((*Ring).Take, r.Most)
	return nil
}

func (r *Ring) Take(n int) {
	r.Most, r.Rounds = max(r.Most, n), append(r.Rounds, farm.Round())
	if names, _ := farm.Group(); r.Most == len(names)-1 {
		farm.VoteToStop()
	}
}

func TestLoop(t *testing.T) {
	for _, c := range []struct{ rounds, failIn, want int }{{2, 0, 2}, {9, 0, 3}, {9, 2, 1}} {
		f := New(t, &Ring{})
		done, err := f.Loop([]string{"a", "b", "c", "d"}, c.rounds, (*Ring).Pass, c.failIn)
		if done != c.want || (err != nil) != (c.failIn > 0) {
			t.Errorf("%+v: %d rounds, %v", c, done, err)
		}
		if got := Object[Ring](f, "b").Rounds; !slices.Equal(got, []int{1, 2, 3}[:c.want]) {
			t.Errorf("%+v: messages have arrived in the rounds %v", c, got)
		}
	}
}

func TestRoundOutsideAStep(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("farm.Round has returned")
		}
	}()
	Run("a", func() { farm.Round() })
}

// Grid has more data than the codec accepts by default.
type Grid struct{ Points []float64 }

func (g *Grid) Grow() { g.Points = append(g.Points, make([]float64, 200_000)...) }

func TestLoopKeepsLargeFields(t *testing.T) {
	f := New(t, &Grid{})
	if _, err := f.Loop([]string{"g"}, 2, (*Grid).Grow); err != nil {
		t.Fatal(err)
	}
	if got := len(Object[Grid](f, "g").Points); got != 400_000 {
		t.Errorf("the grid has %d points", got)
	}
}
