package shell

import (
	"encoding/json"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

func expand(script string, input any) (args []string, preview string, err error) {
	template, err := Template([]string{script}, false, true)
	if err != nil {
		return nil, "", err
	}
	raw, _ := json.Marshal(input)
	if args, err = template.Expand(raw, 1); err != nil {
		return nil, "", err
	}
	preview, err = template.Preview(raw, 1)
	return args, preview, err
}

var hasBash = sync.OnceValue(func() bool { return exec.Command("bash", "-c", "shopt -s inherit_errexit").Run() == nil })

// run returns the standard output and the exit code of a command line for bash.
func run(t *testing.T, args []string) (string, int) {
	t.Helper()
	if !hasBash() {
		t.Skip("this test needs bash 4.4")
	}
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=/usr/bin:/bin"}
	out, _ := cmd.Output()
	return string(out), cmd.ProcessState.ExitCode()
}

func TestPipes(t *testing.T) {
	for _, c := range []struct {
		script, out string
		code        int
	}{
		{"yes | head -1", "y\n", 0},
		{"yes|cat|cat|head -1 >x; cat x", "y\n", 0},
		{"yes |& head -1", "y\n", 0},
		{"while :; do echo y; done | head -1", "y\n", 0},
		{"{ yes | cat; } | head -1", "y\n", 0},
		{"(yes)|head -1", "y\n", 0},
		{"x=$(yes | head -1); echo $x `yes | head -1`", "y y\n", 0},
		{"f() { yes | head -1; }; f; f", "y\ny\n", 0},
		{"if yes | grep -q y; then echo found; fi", "found\n", 0},
		{"! yes | grep -q y || echo found", "found\n", 0},
		{"time yes \\\n | # comment\n head -1", "y\n", 0},
		{"2>&1 yes | head -1", "y\n", 0},
		{"cat <<E | tr a b\na$(yes | head -1)\nE\necho c", "by\nc\n", 0},
		{"{ echo a >&2; } 2>/dev/null |& cat", "a\n", 0},
		{"case a in a) yes;; esac | head -1", "y\n", 0},
		{"(exit 3) || echo $? | cat", "3\n", 0},
		{`set +e; (exit 3) | (exit 4); echo "${PIPESTATUS[@]}" | cat`, "3 4\n", 0},
		{"trap 'echo end' EXIT; yes | head -1", "y\nend\n", 0},
		{"(exit 3) | cat; echo next", "", 3},
		{"(exit 3) | yes | head -1", "y\n", 3},
		{"yes | (exit 3) | cat", "", 3},
		{"yes | { head -1; exit 3; }", "y\n", 3},
		{"{ yes || exit 3; } | head -1", "y\n", 3},
		{"x=$( (exit 3) | cat; echo a); echo next", "", 3},
		{"{ (exit 3); echo a; } | cat", "", 3},
		{"(exit 141) | cat", "", 141},
		{"yes | (exit 141)", "", 141},
		{"yes | tee >(:) | cat >/dev/null", "", 141}, // another reader has ended, so the output is incomplete
		{"sh -c 'kill -KILL $$' | cat", "", 137},
		{"missing | cat", "", 127},
	} {
		args, _, err := expand(c.script, nil)
		if err != nil {
			t.Fatalf("%s: %v", c.script, err)
		}
		if out, code := run(t, args); out != c.out || code != c.code {
			t.Errorf("%s: %q and exit code %d; want %q and %d\n%q", c.script, out, code, c.out, c.code, args)
		}
	}
}

func generatedValue(random *rand.Rand) string {
	parts := []string{"'", `"`, `\`, "`echo no`", "$(echo no)", "a[$(echo no)]", "$HOME", "${", "$1", " ", "  ", "\t", "\n", ";", "&", "|", "(", ")", "*", "?", "~",
		"#", "!", "{}", "{a,b}", "-n", "%s", "é", "a", `'\''`, `\n`, "\\\n", "\x01", "\x7f", "=", "[a-z]", ".", "\nE\n", mark}
	var b strings.Builder
	for range random.IntN(6) {
		b.WriteString(parts[random.IntN(len(parts))])
	}
	return b.String()
}

// generatedWord returns a word with placeholders, and its text with V for the value.
func generatedWord(random *rand.Rand, depth int) (word, want string) {
	forms := [][2]string{{"{}", "V"}, {"'{}'", "V"}, {`"{}"`, "V"}, {`'a"{}"\'`, `a"V"\`}, {`"'{}' \"{}\$"`, `'V' "V$`}, {`\'{}\"`, `'V"`}, {`\\{}`, `\V`},
		{`x#{}`, "x#V"}, {`"${none:-)}{}"`, ")V"}, {`$((1+({#})))'{}'`, "2V"}, {`'$('{}')'`, "$(V)"}, {`"$'{}"`, "$'V"}, {`$'\t\'{}\t'`, "\t'V\t"},
		{`"$none{}"`, "V"}, {`\${}`, "$V"}, {`$"{}"`, "V"}}
	for word == "" || random.IntN(3) == 0 {
		f := forms[random.IntN(len(forms))]
		if depth > 0 && random.IntN(3) == 0 {
			command, out := generatedCommand(random, depth-1)
			if strings.Contains(command, "a=(") { // bash 5.2 misreads backslashes in an array there
				continue
			}
			f = [2]string{`"$( ` + command + "\n" + `)"`, out}
		}
		word, want = word+f[0], want+f[1]
	}
	return word, want
}

// generatedCommand returns a command, and its output with V for the value.
func generatedCommand(random *rand.Rand, depth int) (command, want string) {
	forms := [][2]string{{"printf %s. W", "W."}, {"printf %s. W | cat", "W."}, {`x=W; printf %s. "$x"`, "W."}, {`a=(W); printf %s. "${a[@]}"`, "W."},
		{`for x in W; do printf %s. "$x"; done`, "W."}, {`declare x=W; printf %s. "$x"`, "W."}, {"cat <<<W; printf .", "W\n."}, {"cat <(printf %s. W)", "W."},
		{"[[ W == W && xW != {} ]] && printf y", "y"}, {"[[ x{}x =~ ^x({})x$ ]] && printf y", "y"}, {"case xW in {}) printf n;; xW) printf y;; esac", "y"}}
	f := forms[random.IntN(len(forms))]
	word, text := generatedWord(random, depth)
	return strings.ReplaceAll(f[0], "W", word), strings.ReplaceAll(f[1], "W", text)
}

func TestBashKeepsValuesAsText(t *testing.T) {
	random := rand.New(rand.NewPCG(42, 1))
	for i := range 150 {
		value := generatedValue(random)
		script, want := generatedCommand(random, 2)
		document := i%5 == 0
		if document {
			script, want = script+"\ncat <<E | cat\n'{}' \"{}\" $(printf %s. {}) $((1+{#}))\nE", want+"'V' \"V\" V. 2\n"
		}
		want = strings.ReplaceAll(want, "V", value)
		args, preview, err := expand(script, value)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		lines := [][]string{args}
		if !strings.ContainsAny(value, "\x01\x7f") && (!document || !strings.Contains(value, "\n")) { // a script cannot contain these everywhere
			lines = append(lines, BashLine(preview))
		}
		for _, args := range lines {
			if got, code := run(t, args); code != 0 || got != want {
				t.Errorf("%q: %q and exit code %d; want %q", args, got, code, want)
			}
		}
	}
}

func TestRowsAndNumbers(t *testing.T) {
	row := json.RawMessage(`{"id":"a b","n":-6,"z":"010"}`)
	for script, want := range map[string]string{
		`printf '<%s>' {}`: "<a b><-6><010>", `x={}; echo "$x"`: "a b -6 010\n", `id={id}; echo "${id}_1" \${n}`: "a b_1 $-6\n",
		`echo $(({n} * 10#{z}))`: "-60\n", `[[ {n} -lt 0 ]] && (({n})) && let x={n}+1 && echo $x`: "-5\n",
	} {
		args, _, err := expand(script, row)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		if got, _ := run(t, args); got != want {
			t.Errorf("%s: %q; want %q", script, got, want)
		}
	}
}

func TestBashRefusesUncertainPlaces(t *testing.T) {
	for where, scripts := range map[string][]string{
		"whole number": {"echo $(({}))", "(({}))", "echo $[{}]", "let x={}", "for ((i={};;)); do :; done", "a[{}]=1", "a=([{}]=1)", `[[ "{}" -eq 1 ]]`,
			"declare -i x={}", "echo $(($(echo {})))", "cat <<E\n$(({}))\nE"},
		"name of a variable": {"[[ -v {} ]]", "[ -v {} ]", "printf -v {} a", "read {}", "unset {}", "declare {}", "local -n x={}"},
		"inside ${":          {"echo ${a:-{}x}", "echo ${a[{}]}", "echo ${a:{}:1}"},
		"here-document":      {"cat <<'E'\n{}\nE", "cat <<\\E\n{}\nE", "cat <<{}\na\n{}"},
		"backslash":          {`echo \{}`, `echo "\{}"`, `echo $'\{}'`},
		"range":              {"echo {1..{}}", "echo {{}..3}"},
		"after $":            {"echo ${}", `echo "${}"`},
		"after >&":           {"echo >&{}"},
		"backquotes":         {"echo `echo {}`"},
		"comment":            {"echo # {}", "echo #"},
		"whole array":        {"declare -a x={}"},
		"pattern":            {"[[ a == @({}) ]]"},
		"not valid":          {"echo '{}", "echo {} |"},
		"octal":              {"echo $(({}))"},
	} {
		for _, script := range scripts {
			value := "a"
			if where == "octal" {
				value = "010"
			}
			if _, _, err := expand(script, value); err == nil || !strings.Contains(err.Error(), where) {
				t.Errorf("%s: %v; want %s", script, err, where)
			}
		}
	}
}

// No line may end the client.
func TestGeneratedLinesDoNotPanic(t *testing.T) {
	random := rand.New(rand.NewPCG(42, 2))
	parts := strings.Split("{,},{},{},$,(,),((,)),[[ , ]],\\,',\",`,#,<<,<<-,\n,\r\n,\t, , ,|,|,|&,!,>,;,a,a,=,./a,\\\n,time ,let ,coproc ", ",")
	for range 10_000 {
		line := ""
		for range 1 + random.IntN(10) {
			line += parts[random.IntN(len(parts))]
		}
		_, _, _ = expand(line, "1")
		misread(line)
		for _, l := range []Line{{Command: []string{line}, Shell: true}, {Command: []string{"sh", "-c", line}}} {
			_, _ = expandLine(l, "a b")
			variablesOf(l.argsAsWritten())
		}
		Rename(line, Programs(line))
	}
}
