package problem

import (
	"slices"
	"testing"
	"time"

	"farm/internal/api"
)

func TestChunksWithTooFewCopies(t *testing.T) {
	lacks := func(digest string, since time.Duration) *api.CopiesReport {
		return &api.CopiesReport{Lacking: 1, Digest: []byte(digest), LackingFor: int64(since)}
	}
	for name, test := range map[string]struct {
		n1, n2 *api.CopiesReport
		want   []string
	}{
		"older nodes":      {nil, nil, nil},
		"on their way":     {lacks("a", time.Second), &api.CopiesReport{}, nil},
		"one node":         {&api.CopiesReport{}, lacks("a", time.Minute), []string{"chunks of n2"}},
		"different chunks": {lacks("a", time.Minute), lacks("b", time.Minute), []string{"chunks of n1", "chunks of n2"}},
		"lost":             {lacks("a", time.Minute), lacks("a", time.Second), []string{"chunks"}},
		"just lost":        {lacks("a", 0), lacks("a", 0), []string{"chunks"}},
	} {
		nodes := []*api.NodeInfo{{Id: "n1", Reachable: true, Copies: test.n1}, {Id: "n2", Reachable: true, Copies: test.n2}}
		var got []string
		for _, p := range Find(Facts{Status: &api.Status{Nodes: nodes}}) {
			got = append(got, p.Subject)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: the problems are about %q, want %q", name, got, test.want)
		}
	}
}

func TestAbsentNodeMayHaveTheChunks(t *testing.T) {
	lacking := &api.NodeInfo{Id: "n1", Reachable: true, Copies: &api.CopiesReport{Lacking: 1, LackingFor: int64(time.Minute)}}
	alone := SurelyLostChunks(&api.Status{Nodes: []*api.NodeInfo{lacking}})
	withAbsent := SurelyLostChunks(&api.Status{Nodes: []*api.NodeInfo{lacking, {Id: "n2"}}})
	if alone != 1 || withAbsent != 0 {
		t.Errorf("%d chunks are lost, and %d if another node is absent; want 1 and 0", alone, withAbsent)
	}
}
