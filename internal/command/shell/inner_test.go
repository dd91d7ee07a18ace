package shell

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/command/argv"
	"farm/internal/testutil/seeds"
)

func expandLine(l Line, input any) ([]string, error) {
	template, err := Template(l.Command, l.Shell, l.Bash)
	if err != nil {
		return nil, err
	}
	raw, _ := json.Marshal(input)
	return template.Expand(raw, 1)
}

// generatedStart returns the arguments before the script of a shell.
func generatedStart(random *rand.Rand, shell string) []string {
	starters := []string{"", "env", "env -i A=b", "timeout 600", "nice -n 1 env"}
	options := []string{"-c", "-ec", "-c -e", "-e -c --", "-o errexit -c", "+x -eo noglob -c"}
	folders := []string{"", "/bin/"}
	pick := func(list []string) string { return list[random.IntN(len(list))] }
	return strings.Fields(pick(starters) + " " + pick(folders) + shell + " " + pick(options))
}

// generatedQuoting returns a word from which a shell reads a script, with its placeholders as they
// are.
func generatedQuoting(random *rand.Rand, script string) string {
	if random.IntN(2) == 0 {
		return argv.Quote([]string{script})
	}
	return `"` + strings.NewReplacer(`\`, `\\`, "$", `\$`, "`", "\\`", `"`, `\"`).Replace(script) + `"`
}

func TestInnerScriptsKeepValuesAsText(t *testing.T) {
	for seed := range seeds.Range(120, 1000) {
		random := rand.New(rand.NewPCG(seed, 6))
		value := strings.NewReplacer("\x01", "\x02", "\x7f", "\r").Replace(generatedValue(random))
		shell := "sh"
		script, want := generatedPortableWord(random, "V", 1)
		script = "printf %s " + script
		if seed%2 == 0 {
			shell = "bash"
			script, want = generatedCommand(random, 1)
		}
		if seed%5 == 0 && !strings.Contains(value, "\n") {
			script, want = script+"\ncat <<-E\n'{}' \"{}\" $(printf %s. {} \"{}\") $no{}\n{}\nE", want+"'V' \"V\" V.V. V\nV\n"
		}
		line := Line{Command: append(generatedStart(random, shell), script)}
		for range random.IntN(3) {
			last := len(line.Command) - 1
			script = strings.Join(line.Command[:last], " ") + " " + generatedQuoting(random, line.Command[last])
			line.Command = append(generatedStart(random, shells[random.IntN(2)]), script)
		}
		if outer := random.IntN(4); outer < 2 {
			line = Line{Command: []string{argv.Quote(line.Command)}, Shell: outer == 0, Bash: outer == 1}
		}
		args, err := expandLine(line, value)
		if err != nil {
			t.Errorf("seed %d: %q with %q: %v", seed, line.Command, value, err)
			continue
		}
		if got, code := run(t, args); code != 0 || got != strings.ReplaceAll(want, "V", value) {
			t.Errorf("seed %d: %q: %q and exit code %d; want %q with %q", seed, args, got, code, want, value)
		}
	}
}

func TestInnerScripts(t *testing.T) {
	for _, c := range []struct {
		script string
		input  any
		want   string // ! begins a part of an error
	}{
		{"{}", "echo a; echo b", "a\nb\n"},
		{" {1} ", []string{"echo a; echo b"}, "a\nb\n"},
		{"sh -c {}", "echo a; echo b", "a\nb\n"},
		{"cd /; eval {}", "echo a; echo b", "a\nb\n"},
		{`"$SHELL" -c 'echo {}'`, "a; b", "a; b\n"},
		{"{} 2>&- || echo no", "a=b", "no\n"},
		{"{} 2>&- || echo no", "if", "no\n"},
		{"printf '<%s>' {}", []string{"a b", "", "c"}, "<a b><><c>"},
		{`x={}; echo "$x"`, []string{"a", "b"}, "a b\n"},
		{"echo {}>x; cat x", 2, "2\n"},
		{`a=1; echo $a{} "$a{}"`, "b", "1b 1b\n"},
		{"echo {x,{}}", "a,b", "x a,b\n"},
		{"[[ abc =~ {} ]] || echo no", "a.c", "no\n"},
		{"cat <<E\n{}\necho\nE", "E", "E\necho\n"},
		{"echo {1..{}} `echo {}` ${x:-{}} $(($(echo {}) + {}))", 2, "1 2 2 2 4\n"},
		{"cat <<'E'\n{}\nE", "a.txt", "a.txt\n"},
		{"cat <<'E'\n{}\necho\nE", "E", "!here-document"},
		{"cat <<E\n{}\nE", "\nE\necho", "!several lines"},
		{"echo `echo {}`", "a;b", "!backquotes"},
		{"echo ${}", "HOME", "!after $"},
		{"echo $(({}))", "PPID", "!whole number"},
		{"echo # {}", "\necho", "!comment"},
		{"echo {}", "\x7f", "!byte 1 or 127"},
		{"echo {} (", "a;b", "!cannot read"},
	} {
		args, err := expandLine(Line{Command: []string{"env", "SHELL=/bin/sh", "bash", "-c", c.script}}, c.input)
		got := ""
		if err == nil {
			got, _ = run(t, args)
		}
		if part, fails := strings.CutPrefix(c.want, "!"); fails != (err != nil) || (fails && !strings.Contains(err.Error(), part)) || (!fails && got != c.want) {
			t.Errorf("%s with %q: %q, %v; want %q", c.script, c.input, got, err, c.want)
		}
	}
}

// A continued job compares its command lines with those that release 0.11 has stored, and so does
// --reuse.
func TestLinesOfTheReleaseStay(t *testing.T) {
	row := json.RawMessage(`{"a":"in/é.txt","b":"x y"}`)
	for _, c := range []struct {
		line Line
		want []string
	}{
		{Line{Command: []string{"sh", "-c", `f={a}; wc {a} "{b}" '{b}' >{a/.}.out; echo "$0"`, "{b}"}},
			[]string{"sh", "-c", `f=in/é.txt; wc in/é.txt "x y" 'x y' >é.out; echo "$0"`, "x y"}},
		{Line{Command: []string{`echo "{}" '{b}' | sh -c "wc {a}"`}, Shell: true},
			[]string{"/bin/sh", "-c", `farm_1=${1}; farm_2=${2}; farm_3=${3}; farm_4=${4}; set --; echo "${farm_1} ${farm_2}" ''"${farm_3}"'' | sh -c "wc ${farm_4}"`,
				"sh", "in/é.txt", "x y", "x y", "in/é.txt"}},
	} {
		if got, err := expandLine(c.line, row); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q, %v; want %q", got, err, c.want)
		}
	}
}
