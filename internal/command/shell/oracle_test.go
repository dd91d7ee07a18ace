package shell

import (
	"math/rand/v2"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

// These tests compare a script under farm with the same script under bash alone, in which the input
// is written out. No stage of their pipes ends before its input, so SIGPIPE plays no part.

// V stands for the input in these commands.
var simpleCommands = []string{
	`echo "<V>"`, `printf '%s\n' "V" "a V"`, `echo "$?"`, `false`, `(exit 3)`, `echo "$#:${1-}"`, `x="V"; echo "${#x}"`, `echo $((2 * N))`,
	"cat <<E\nV\nE\n:", `cat <<<"V"`, `[[ "V" == *a* ]] && echo has`, `echo "$(echo "V" | cat)"`, `seq 3 | wc -l`,
}

// A and B stand for commands, and F for the name of a function.
var compoundCommands = []string{
	"A\nB", "{ A\n} | cat", "{ A\n} | { cat\nB\n}", "{ A\n} || { B\n}", "{ A\n} && { B\n}", "if A\nthen B\nfi", "for i in 1 2; do A\ndone", "( A\n)",
	"! { A\n} | cat", "y=$( A\n); echo \"$y\"", "F() { A\n}; F one; F | cat",
	"F() { A\n}; export -f F; seq 2 | xargs -n1 bash -c 'F \"$0\"'",
	"F() { A\n}; env -i bash -c \"$(declare -f F); F\"",
	"set -a; F() { A\n}; set +a; bash -c F",
}

func generatedScript(random *rand.Rand, depth int) string {
	if depth == 0 {
		return simpleCommands[random.IntN(len(simpleCommands))]
	}
	form := compoundCommands[random.IntN(len(compoundCommands))]
	name := "f" + strings.Repeat("x", depth)
	return strings.NewReplacer("A", generatedScript(random, random.IntN(depth)), "B", generatedScript(random, random.IntN(depth)), "F", name).Replace(form)
}

// compareWithBash runs a script both ways. The value must need no quotes between double quotes and
// in a here-document.
func compareWithBash(t *testing.T, script, value string) {
	t.Helper()
	args, _, err := expand(strings.NewReplacer("V", "{}", "* N", "* {#}").Replace(script)+"\n: {}", value)
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	plain := strings.NewReplacer("\nV\n", "\n${0:+}"+value+"\n", "V", value, "* N", "* 1").Replace(script) + "\n:"
	want, wantCode := run(t, []string{"bash", "-e", "-o", "pipefail", "-O", "inherit_errexit", "-c", plain})
	if got, code := run(t, args); got != want || code != wantCode {
		t.Errorf("%s\nprints %q with exit code %d, but in bash %q with %d\n%q", script, got, code, want, wantCode, args)
	}
}

func TestGeneratedScriptsKeepTheirMeaning(t *testing.T) {
	values := []string{"s7", "a  b", "it's", "E", "*", "é;#", ""}
	for seed := range seeds.Range(25, 150) {
		random := rand.New(rand.NewPCG(seed, 3))
		script := generatedScript(random, 3)
		compareWithBash(t, script, values[random.IntN(len(values))])
	}
}

func TestScriptsSeeTheirOwnShell(t *testing.T) {
	for _, script := range []string{
		`sleep 60 >/dev/null & jobs -r | wc -l; kill $!`,
		`sleep 60 >/dev/null & echo $(jobs -p | wc -l); jobs -p | xargs kill`,
		`trap 'echo end' EXIT; trap -p | cat`,
		`echo $BASH_SUBSHELL | cat`,
		`mkfifo up; sh -c 'echo >up; exec sleep 600' | cat & read <up; kill $(jobs -p); wait $! || echo $?`,
		`mkfifo up; sh -c 'trap "echo got; exit 3" USR1; echo >up; while sleep 0.1; do :; done' | cat & read <up; kill -USR1 $(jobs -p); wait %1 || echo $?`,
		`seq 3 | { cat; false; } | cat & wait %1 || echo $?; : kill`,
	} {
		compareWithBash(t, script, "a")
	}
}

func TestPipeInTheBackgroundCanEndEarly(t *testing.T) {
	args, _, err := expand(`trap 'kill $(jobs -p) 2>&- || :' EXIT; yes {} | head -1 & wait $!`, "a")
	if err != nil {
		t.Fatal(err)
	}
	if got, code := run(t, args); got != "a\n" || code != 0 {
		t.Errorf("%q and exit code %d", got, code)
	}
}

func TestExportedFunctionsKeepValuesAsText(t *testing.T) {
	for seed := range seeds.Range(20, 80) {
		random := rand.New(rand.NewPCG(seed, 4))
		value := generatedValue(random)
		body, want := generatedCommand(random, 1)
		script := "f() { " + body + "\n}; export -f f; bash -c f"
		args, _, err := expand(script, value)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		if got, code := run(t, args); code != 0 || got != strings.ReplaceAll(want, "V", value) {
			t.Errorf("%q: %q and exit code %d; want %q with %q", args, got, code, want, value)
		}
	}
}

// A continued job compares its command lines with those that a release has stored.
func TestUsualScriptsKeepTheirCommandLine(t *testing.T) {
	args, _, err := expand(`f() { cat {} | wc; }; f`, "a")
	want := `farm_1=${1}; set --; farm_stage() { local s=$?; trap '[ $? != 141 ] || ! read -t 0 <&1 || exit 0' EXIT; return $s; }; ` +
		`f() {  (farm_stage && :; ( cat "${farm_1}"  ) ) | wc; }; f`
	if err != nil || args[5] != want {
		t.Errorf("%q, %v", args, err)
	}
}
