package work

import (
	"strings"
	"testing"

	"farm/internal/work/kinds"
	"farm/tasks"
)

func TestWarningsOfWorkers(t *testing.T) {
	workers := []tasks.WorkerStatus{
		{Handlers: []string{"resize"}, Labels: map[string]string{"w": "1"}},
		{Allows: []string{"program"}, Grants: []string{"network"}, Labels: map[string]string{"w": "2"}},
		{Allows: []string{"program"}, Grants: []string{"write:data"}},
	}
	for _, c := range []struct {
		needs Needs
		want  string
	}{
		{Needs{Kind: kinds.Program, Labels: map[string]string{"w": "1"}}, "--allow programs --label w=1"},
		{Needs{Kind: kinds.Program, Labels: map[string]string{"w": "2"}, Grants: []string{"network"}}, ""},
		{Needs{Kind: kinds.Program, Labels: map[string]string{"w": "2"}, Grants: []string{"read:data"}}, "no worker with the label w=2 grants read:data"},
		{Needs{Kind: kinds.Command}, "--allow commands"},
		{Needs{Kind: kinds.Program, Grants: []string{"read:data"}}, ""},
		{Needs{Kind: kinds.Program, Grants: []string{"read:other"}}, "--grant read:other=FOLDER"},
		{Needs{Kind: kinds.Program, Grants: []string{"network", "read:data"}}, "no worker grants network and read:data"},
	} {
		if got := c.needs.unmetWarning(workers); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q, want %q", c.needs, got, c.want)
		}
	}
}
