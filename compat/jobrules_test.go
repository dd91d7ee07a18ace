package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
)

const pickyProgram = `
import ("errors"; "farm")

func F(n int) (int, error) {
	if n == 2 {
		return 0, errors.New("two")
	}
	return n, nil
}

var total int

func Picky(n int) { total += 12 / (n - 4) * n }

func Add(n int) int { total += n * (1 + len(farm.Arg("more"))); return total }`

// The farm applies the rules of jobs only when all nodes know them. The client of the release works before and after that.
func TestFailureLimitsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level3)
	m.must(os.WriteFile(filepath.Join(m.dir, "f.go"), []byte(pickyProgram), 0o600))
	expect := func(binary, line string, succeeds bool, want string) {
		t.Helper()
		if strings.HasPrefix(line, "map ") {
			line += " --call F f.go"
		}
		if out, err := m.command(binary, strings.Fields(line)...); (err == nil) != succeeds || !strings.Contains(out, want) {
			t.Errorf("%s: %v: %s; want %q", line, err, out, want)
		}
	}
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		expect(current, "map --grid n=1..4", false, "input 1 (the 2nd) failed")
		expect(current, "map --grid n=1..4 --detach --max-failures 0", false, "feature level 4")
		expect(current, "map --grid n=1..4 --detach --id old", true, "continues after failed inputs")
		expect(current, "map --grid n=3..4 --fold sum:Add --arg more=x", true, "7\n")
		expect(current, "map --grid n=3..5 --chunk 3 --fold picky:Picky", false, "divide by zero")
		expect(current, "exec picky total==0", true, "true")
	}
	m.compare()

	m.upgradeAll()
	expect(current, "map --grid n=1..4 --id old", false, "input 1 (the 2nd) failed")
	expect(current, "map --grid n=1..4 --id old --detach --max-failures 0", false, "began below feature level 4")
	expect(current, "map --grid n=3..4 --fold sum:Add --arg more=x", true, "14\n")
	expect(m.old, "map --grid n=3..4 --fold sum:Add", true, "7\n")
	expect(m.old, "map --grid n=1..4 --max-failures 1", false, "1 input failed")
	expect(current, "map --grid n=1..4 --id new", false, "input 1 (the 2nd) failed")
	expect(m.old, "job wait new", false, "job new cancelled")
	expect(m.old, "map --grid n=1..4 --id new", false, "input 1 (the 2nd) failed")
	expect(m.old, "map --grid n=3..5 --chunk 3 --fold picky:Picky", false, "divide by zero")
	expect(current, "exec picky total==24", true, "true")
	m.compare()
	m.replay()
}
