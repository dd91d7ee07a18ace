package shell

import (
	"encoding/json"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"farm/internal/command/argv"
)

// generatedPortableWord returns a word of a script with placeholders, and the argument that it must
// become.
func generatedPortableWord(random *rand.Rand, value string, depth int) (word, want string) {
	forms := [][2]string{{"{}", "V"}, {"'{}'", "V"}, {`"{}"`, "V"}, {`'a"{}"\'`, `a"V"\`}, {`"'{}' \"{}\$"`, `'V' "V$`}, {`\'{}\"`, `'V"`},
		{`x#{}`, "x#V"}, {`"${none:-)}{}"`, ")V"}, {`$((1+(2)))'{}'`, "3V"}, {"\"`echo \")\"`{}\"", ")V"}, {`'$('{}')'`, "$(V)"}, {`"$'{}"`, "$'V"}}
	for range 1 + random.IntN(3) {
		if depth > 0 && random.IntN(3) == 0 {
			inner, text := generatedPortableWord(random, value, depth-1)
			word, want = word+`"$( (:); printf '%s.' `+inner+` # ')"`+"\n"+`)"`, want+text+"."
		} else {
			f := forms[random.IntN(len(forms))]
			word, want = word+f[0], want+strings.ReplaceAll(f[1], "V", value)
		}
	}
	return word, want
}

func TestShellKeepsValuesAsText(t *testing.T) {
	shells := []string{argv.Shell}
	if bash, err := exec.LookPath("bash"); err == nil { // it is /bin/sh on many systems
		shells = append(shells, bash)
	}
	random := rand.New(rand.NewPCG(28, 1))
	for i := range 80 {
		value, script, want := generatedValue(random), "printf '<%s>'", ""
		for range 2 {
			word, text := generatedPortableWord(random, value, 2)
			script, want = script+" "+word, want+"<"+text+">"
		}
		if i%8 == 0 {
			script, want = "printf '<%s>'", "<"+value+">"
		}
		template, err := Template([]string{script}, true, false)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		input, _ := json.Marshal(value)
		args, err := template.Expand(input, 1)
		if err != nil {
			t.Fatal(err)
		}
		preview, err := template.Preview(input, 1)
		if err != nil {
			t.Fatal(err)
		}
		shell := shells[i%len(shells)]
		for _, args := range [][]string{args[1:], {"-c", preview}} {
			cmd := exec.CommandContext(t.Context(), shell, args...)
			cmd.Env = []string{}
			if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
				t.Fatalf("%s %q: %v, %q; want %q", shell, args, err, got, want)
			}
		}
	}
}

func TestQuotedLinesGiveTheSameArguments(t *testing.T) {
	random := rand.New(rand.NewPCG(28, 2))
	args, want := []string{"printf", "<%s>"}, ""
	for range 500 {
		value := generatedValue(random)
		args, want = append(args, value), want+"<"+value+">"
	}
	if got, err := exec.CommandContext(t.Context(), argv.Shell, "-c", argv.Quote(args)).Output(); err != nil || string(got) != want {
		t.Errorf("%v, %q; want %q", err, got, want)
	}
}

func TestShellRefusesUncertainPlaces(t *testing.T) {
	for script, where := range map[string]string{
		"echo `echo {}`": "backquotes", "cat <<'E'\n{}\nE": "here-document", `echo ${a:-{}x}`: "inside ${", `echo \{}`: "backslash", `echo "${}"`: "after $",
		"echo # {}": "comment", "echo #": "comment", `echo $(({} + 1))`: "arithmetic", `(( {} ))`: "arithmetic", `echo $'a{}'`: "needs bash",
		`echo $(( $(echo {}) ))`: "arithmetic",
	} {
		if _, err := expandLine(Line{Command: []string{script}, Shell: true}, "a"); err == nil || !strings.Contains(err.Error(), where) {
			t.Errorf("%s: %v; want %s", script, err, where)
		}
	}
}

func TestShellScripts(t *testing.T) {
	row := json.RawMessage(`{"k":"a","v":"b  c","n":-6}`)
	for script, want := range map[string]string{
		"echo $(({n} * {#})) $#": "-6 0\n", "cat <<E\n{v}\nE": "b  c\n", `x={}; echo "$x"`: "a b  c -6\n", `export {k}={v}; echo "$a"`: "b  c\n",
		`((echo {v}; :) | cat)`: "b  c\n", `echo "$(case a in a) echo {v};; esac)"`: "b  c\n",
	} {
		args, err := expandLine(Line{Command: []string{script}, Shell: true}, row)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		if got, _ := run(t, args); got != want {
			t.Errorf("%s: %q; want %q", script, got, want)
		}
	}
}
