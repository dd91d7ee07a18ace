package apiconv

import (
	"slices"
	"testing"

	"farm/internal/api"
)

func TestDefaultEngineKeepsItsStoredNeed(t *testing.T) {
	for engine, want := range map[string][]string{"": nil, "yaegi": {"level:10"}} {
		c, err := Submit(&api.Submit{Id: "a", Work: &api.Work{Source: "1", DefaultEngine: engine}})
		if err != nil {
			t.Fatal(err)
		}
		var needs []string
		if c.Options != nil {
			needs = c.Options.Needs
		}
		if !slices.Equal(needs, want) {
			t.Errorf("the default engine %q needs %q, want %q", engine, needs, want)
		}
	}
}
