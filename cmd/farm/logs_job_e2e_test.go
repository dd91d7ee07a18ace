package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestLogsOfAJob(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := loopFarm{t, t.TempDir()}
	startFarm(t, f.dir)
	source := filepath.Join(f.TempDir(), "talk.go")
	const talk = `package talk
import "fmt"
func Talk(n int) int { if n != 2 { fmt.Println("input", n) }; if n == 3 { panic("three") }; return n }`
	if err := os.WriteFile(source, []byte(talk), 0o600); err != nil {
		f.Fatal(err)
	}
	f.want(0, "talk\n", "", "map", "--detach", "--id", "talk", "--chunk", "1", "--max-failures", "-1", "--grid", "n=1..4", "--call", "Talk", source)
	followed := runProcess(f.T, f.dir, "", "logs", "-f", "talk")
	if followed.code != 0 || strings.Count(followed.out, "input") != 3 {
		f.Errorf("with -f: %+v", followed)
	}
	f.want(0, "input 1\ninput 3\ninput 4\n", "task talk.2, failed: ", "logs", "talk")
	f.want(0, `{"id":"talk.1",`, "", "logs", "--json", "talk")
	f.want(1, "", "not found", "logs", "silence")

	f.want(0, "4\n5\n", "", "map", "--id", "part", "--chunk", "1", "--grid", "n=4..5", "--call", "Talk", source)
	f.want(0, "", "", "task", "remove", "--force", "part.0")
	f.want(0, "input 5\n", "lacks 1 of the 2 tasks of job part", "logs", "part")
}
