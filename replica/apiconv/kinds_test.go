package apiconv

import (
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/scheduler/record"
)

func TestEveryBundleCanBeAttached(t *testing.T) {
	if bundle.MaxSmallSize != record.MaxAttachedBytes {
		t.Errorf("a bundle can have %d bytes, but an attachment %d", bundle.MaxSmallSize, record.MaxAttachedBytes)
	}
}

func TestMistakesInProgramsAndCommands(t *testing.T) {
	value, two := &api.Manifest{Size: 1, Hashes: make([]byte, 32)}, [][]byte{{'1'}, {'2'}}
	program := &api.Attachments{Program: []*api.Executable{{Arch: "amd64", Content: value}}}
	for want, s := range map[string]*api.Submit{
		"cell cannot have attached files":           {Work: &api.Work{Source: "1"}, Attached: &api.Attachments{Shared: value}},
		"cell cannot have grants":                   {Work: &api.Work{Source: "1"}, Needs: []string{"grant:network"}},
		"handler cannot have output files":          {Work: &api.Work{Handler: "h", KeepFiles: true}},
		"calls a method must need level:6":          {Kind: "program", Namespace: "n", Work: &api.Work{Call: "T.M"}, Attached: program},
		"cannot belong to a job":                    {Kind: "program", Namespace: "n", Job: "j", Work: &api.Work{Call: "T.M"}},
		"calls its method once":                     {Kind: "program", Namespace: "n", Work: &api.Work{Call: "T.M", Inputs: make([][]byte, 2)}},
		"only if it calls a method":                 {Kind: "program", Namespace: "n", Work: &api.Work{}},
		"program cannot have environment variables": {Kind: "program", Work: &api.Work{Env: []string{"A=1"}}},
		"arguments for the function main":           {Kind: "program", Work: &api.Work{Call: "F", Argv: []string{"a"}}},
		"names no function":                         {Kind: "program", Work: &api.Work{Inputs: two}},
		"can have only one":                         {Kind: "program", Work: &api.Work{Call: "F", Inputs: two, KeepFiles: true}},
		"no valid manifest":                         {Kind: "program", Work: &api.Work{}, Attached: &api.Attachments{Program: []*api.Executable{{Arch: "amd64"}}}},
		"invalid input files":                       {Kind: "program", Work: &api.Work{}, Attached: &api.Attachments{Input: &api.Manifest{}}},
		"invalid grant":                             {Kind: "program", Work: &api.Work{}, Needs: []string{"grant:read:.."}},
		"needs a command line":                      {Kind: "command", Work: &api.Work{}},
		"NUL byte":                                  {Kind: "command", Work: &api.Work{Argv: []string{"a\x00"}}},
		"does not call that handler":                {Kind: "command", Work: &api.Work{Argv: []string{"a"}}, Needs: []string{"handler:h"}},
	} {
		if _, err := Submit(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}

func TestJobsOfCellsAndHandlersHaveNoAttachments(t *testing.T) {
	shared := &api.Attachments{Shared: &api.Manifest{Size: 1, Hashes: make([]byte, 32)}}
	for _, spec := range []*api.JobSpec{{Attached: shared}, {Handler: "h", Attached: shared}} {
		if checkJobKind(spec) == nil {
			t.Errorf("%v is accepted", spec)
		}
	}
}
