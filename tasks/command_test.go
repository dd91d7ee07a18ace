package tasks

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/job/check"
)

// someProgram is a program of which no test needs the bytes.
var someProgram = storedProgram([]*api.Executable{{Arch: "amd64", Content: &api.Manifest{Size: 1, Hashes: make([]byte, 32)}}})

func TestContradictionsAreRefused(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		randomFile(t, "plain", 1, 1)
		s, c := startStore(t)
		cat, one := []string{"cat"}, json.RawMessage("1")
		expect := func(says string, err error) {
			t.Helper()
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), says) {
				t.Errorf("got %v, want ErrInvalid with %q", err, says)
			}
		}
		for says, task := range map[string]Task{
			"cell cannot have attached files":         {Source: "1", Shared: map[string]string{"a": "plain"}},
			"cell cannot have grants":                 {Source: "1", Grants: []string{"network"}},
			"handler cannot have output files":        {Handler: "h", KeepFiles: true},
			"command cannot have a namespace":         {Command: cat, Namespace: "n"},
			"program cannot have environment":         {Program: someProgram, Env: map[string]string{"A": "b"}},
			"either a Command":                        {Program: someProgram, Command: cat},
			"only the function main gets Argv":        {Program: someProgram, Call: "F", Argv: cat},
			"only the function Call gets Inputs":      {Program: someProgram, Inputs: []json.RawMessage{one}},
			"KeepFiles has 2 inputs":                  {Program: someProgram, Call: "F", KeepFiles: true, Inputs: []json.RawMessage{one, one}},
			"the Program is empty":                    {Program: &Program{}},
			"invalid grant":                           {Command: cat, Grants: []string{"all"}},
			"contains =":                              {Command: cat, Env: map[string]string{"A=b": "c"}},
			"this machine lacks it":                   {Command: []string{"./missing"}},
			"chmod +x":                                {Command: []string{"./plain"}},
			"no such file":                            {Command: cat, Shared: map[string]string{"a": "missing"}},
			"take the place of the granted folder in": {Command: cat, Files: map[string][]byte{"in/a": nil}, Grants: []string{"read:in"}},
		} {
			_, err := c.Submit(testContext(t), task)
			expect(says, err)
		}
		for says, m := range map[string]Map{
			"cell cannot have attached files": {Source: "x", Call: "F", InputFiles: InputIsPath},
			"needs Call":                      {Program: someProgram},
			"task of its own":                 {Program: someProgram, Call: "F", KeepFiles: true, Chunk: 2},
			"only for a fold":                 {Command: cat, Source: "x"},
			"leads outside":                   {Command: cat, InputFiles: func(json.RawMessage) ([]string, error) { return []string{"../plain"}, nil }},
			"the files of input 0":            {Command: cat, InputFiles: InputIsPath, Files: map[string][]byte{"plain": nil}},
			"the files of input 1":            {Command: cat, InputFiles: InputIsPath},
		} {
			_, err := c.Map(m, Values([]string{"plain", "missing"})).Submit(testContext(t))
			expect(says, err)
		}
		for _, err := range c.Map(Map{Command: cat, DiscardFiles: true}, Values([]int{1})).ResultsWith(testContext(t), ResultOptions{OutDir: "out"}) {
			expect("KeepFiles", err)
		}
		s.with(func() {
			if s.opened || len(s.accepted) > 0 {
				t.Error("the farm has got some of this work")
			}
		})
	})
}

func TestDurationGivesCommandsNoTimeout(t *testing.T) {
	cat := []string{"cat"}
	for want, task := range map[time.Duration]Task{0: {Command: cat}, 3 * time.Hour: {Command: cat, Timeout: 3 * time.Hour}, 2 * time.Hour: {Program: someProgram}} {
		task.Duration = time.Hour
		if s, err := task.request(false); err != nil || s.Timeout != int64(want) {
			t.Errorf("the timeout is %v, want %v; %v", time.Duration(s.GetTimeout()), want, err)
		}
	}
}

func TestOwnExecutablesTravel(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		if err := errors.Join(os.MkdirAll("here/bin", 0o700), os.WriteFile("above", nil, 0o700), os.WriteFile("here/bin/tool", nil, 0o700)); err != nil {
			t.Fatal(err)
		}
		t.Chdir("here")
		for _, c := range []struct {
			m           Map
			argv, files string
		}{
			{Map{Command: []string{"tool"}}, "tool x", ""},
			{Map{Command: []string{"/bin/tool"}}, "/bin/tool x", ""},
			{Map{Command: []string{"./{}"}}, "./x", ""},
			{Map{Command: []string{"./bin/tool"}}, "./bin/tool x", "bin/tool"},
			{Map{Command: []string{"../above", "{}"}}, "./above x", "above"},
			{Map{Command: []string{"../above {} | wc"}, Shell: true}, "./above", "above"},
			{Map{Command: []string{"bin/tool"}, Shared: map[string]string{"bin": "bin"}}, "bin/tool x", "bin/tool"},
			{Map{Command: []string{"./x"}, Shared: map[string]string{"x": "../above"}}, "./x x", "x"},
			{Map{Command: []string{"site/tool"}, Grants: []string{"read:site"}}, "site/tool x", ""},
		} {
			_, cl := startStore(t)
			m, err := check.Description(testContext(t), cl.farm, cl.Map(c.m, Values([]string{"x"})).describe())
			if err != nil {
				t.Errorf("%q: %v", c.m.Command, err)
				continue
			}
			var files []string
			for _, e := range m.Attachments.Shared {
				files = append(files, e.Name)
			}
			args, err := m.Template.Expand([]byte(`"x"`), 1)
			if line := strings.Join(args, " "); err != nil || !strings.Contains(line, c.argv) || strings.Contains(line, "..") || !slices.Equal(files, strings.Fields(c.files)) {
				t.Errorf("%q runs %q with the files %q (%v)", c.m.Command, args, files, err)
			}
		}
	})
}

func TestMapChecksItsCommandLine(t *testing.T) {
	t.Setenv("MODE", "fast")
	faketime.Test(t, func(t *testing.T) {
		_, cl := startStore(t)
		submission := func(m Map) (*api.Submit, error) {
			plan, err := check.Description(testContext(t), cl.farm, cl.Map(m, Values([]int{1})).describe())
			if err != nil {
				t.Fatal(err)
			}
			return plan.Submission(0, []json.RawMessage{[]byte(`{"seed":1}`)}, false)
		}
		for _, script := range []string{"echo ${seed}", "echo {seed.x}", "echo {seed} &>log"} {
			if _, err := submission(Map{Command: []string{script}, Shell: true}); !errors.Is(err, ErrInvalid) {
				t.Errorf("%s: %v", script, err)
			}
		}
		t.Setenv("USER", "ada")
		named, err := submission(Map{Command: []string{"echo {seed} $USER"}, Shell: true})
		if work := named.GetWork(); err != nil || len(work.Exported) > 0 || !strings.Contains(fmt.Sprintf("%s", work.Env), "ada") {
			t.Errorf("a command that reads $USER is %v, %v", work, err)
		}
		for ignore, want := range map[bool]string{false: "MODE", true: ""} {
			s, err := submission(Map{Command: []string{"echo {seed} $MODE"}, Shell: true, IgnoreExported: ignore})
			if got := strings.Join(s.GetWork().GetExported(), " "); err != nil || got != want {
				t.Errorf("with IgnoreExported %t: %q, %v", ignore, got, err)
			}
		}
	})
}
