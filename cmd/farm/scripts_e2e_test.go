package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"farm/internal/base/clock"
	"farm/internal/testutil/tier"
)

// growthScript has a collector, a parameter without an ID, a loop from standard input, and a last
// step. "@" begins its names. It prints 2 * (100 + 3 * rate).
const growthScript = `
farm exec --id @sum-setup @sum 'total := 0; func Add(n int) { total += n }'
farm exec --id @setup '@{0..1}' 'import "farm"; money := 100'
farm set '@{0..1}' rate $rate
farm exec --id @grow --rounds 3 '@{0..1}' - <<'END'
_ = "it's\n"
	money += rate
END
farm exec --id @report '@{0..1}' '_ = farm.Send("@sum", "Add", money)'
farm get @sum total
`

// shell runs a script that ends at its first failure. It has the date of the farm, whose
// certificates last only for weeks.
func (f restartFarm) shell(script string) commandResult {
	farm := farmProcess(f.Context(), f.dir)
	cmd := exec.CommandContext(f.Context(), "sh", "-ec", `farm() { "$0" "$@"; }; `+script, farm.Path)
	var out, said strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = farm.Dir, &out, &said
	cmd.Env = append(farm.Env, clock.Variable+"="+filepath.Join(f.dir, "clock"))
	if err := cmd.Run(); cmd.ProcessState == nil {
		f.Fatal(err)
	}
	return commandResult{code: cmd.ProcessState.ExitCode(), out: out.String(), err: said.String()}
}

func growth(prefix string, rate int) string {
	return fmt.Sprintf("rate=%d%s", rate, strings.ReplaceAll(growthScript, "@", prefix))
}

// prints checks the last output of a script, and the number of its skipped commands.
func (f restartFarm) prints(script, want string, skips int) {
	f.Helper()
	r := f.shell(script)
	skipLines := regexp.MustCompile(`(?m)^farm: .* has already .* on \d{4}-\d\d-\d\d .*skipped`).FindAllString(r.err, -1)
	if r.code != 0 || !strings.HasSuffix(r.out, want+"\n") || len(skipLines) != skips || strings.Contains(r.err, "warning") {
		f.Errorf("%s\ngot %+v, want %s and %d skips", script, r, want, skips)
	}
}

const (
	beginAnew = `to begin anew: (.*), and start the script again`
	goOn      = `to go on with the present values: (.*)`
)

// follows runs a script that must be refused, and then the command in one line of the advice.
func (f restartFarm) follows(script, advice string) {
	f.Helper()
	r := f.shell(script)
	found := regexp.MustCompile(`(?m)^farm: `+advice+`$`).FindAllStringSubmatch(r.err, -1)
	if r.code != 4 || len(found) != 1 {
		f.Errorf("%s\ngot %+v, want one refusal", script, r)
	} else if r := f.shell(found[0][1]); r.code != 0 {
		f.Errorf("%s: %+v", found[0][1], r)
	}
}

func TestRefusedScriptFollowsItsAdvice(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := newRestartFarm(t)
	const (
		step     = "farm set 'd{0..1}' n $n; farm exec --id double 'd{0..1}' 'm := 2 * n'; farm get d0 m"
		large    = `farm exec --id large big 'import "strings"; strings.Repeat("a", 5000)'`
		replaced = `farm exec --id x1 x 'n := 1'; farm exec --id x2 x 'n + 1'; farm exec --id x3 x 'n := "a"'`
	)
	f.prints(growth("a", 1), "206", 0)
	f.follows(growth("a", 2), beginAnew)
	f.prints(growth("a", 2), "212", 0)
	edited := strings.Replace(growth("a", 2), "100", "200", 1)
	f.follows(edited, beginAnew)
	f.prints(edited, "412", 0)
	f.prints(growth("b", 1), "206", 0)
	f.prints("n=1;"+step, "2", 0)
	f.prints(large, `a"`, 0)
	f.prints(replaced, "2", 0)
	f.prints(`farm exec --id tick t 'n := 0'; farm submit --detach --delay 400d --ns t -c n++ >/dev/null; echo`, "", 0)
	f.follows(`farm exec --id tick t 'n := 1'`, beginAnew)

	f.goToDay(100)
	f.prints(growth("b", 1), "206", 4)
	f.follows(growth("b", 2), goOn)
	f.prints(growth("b", 2), "206", 4)
	f.follows("n=2;"+step, goOn)
	f.prints("n=2;"+step, "2", 1)
	f.prints(replaced, "2", 3)
	if r := f.shell(large); r.code != 1 || r.out != "" || !strings.Contains(r.err, "no longer keeps its value") {
		t.Errorf("a large result: %+v", r)
	}
	f.shell("farm task show large >&2").has(t, 0, "its namespace remembers the ID")
}
