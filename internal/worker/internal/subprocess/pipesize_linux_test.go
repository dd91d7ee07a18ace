package subprocess

import (
	"os"
	"testing"
)

func TestFewPipesAreLarge(t *testing.T) {
	var all []*Pipes
	for range maxLargePipes + 2 {
		p, err := NewPipes(0)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
		p.Link.requestsSize.growFor(p.Link.requests.File, usualPipeBytes+1)
		p.Link.responsesSize.growFor(p.Link.responses.File, usualPipeBytes)
		if p.Link.responsesSize.isLarge.Load() || largePipes.Load() > maxLargePipes {
			t.Errorf("%d links have %d large pipes", len(all), largePipes.Load())
		}
	}
	for _, p := range all {
		_ = p.Started(os.ErrNotExist)
		p.Link.Close()
	}
	if n := largePipes.Load(); n != 0 {
		t.Errorf("%d closed pipes still count", n)
	}
}
