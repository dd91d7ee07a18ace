package argv

import (
	"encoding/json"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
)

// generatedValue returns a text with many characters that mean something to a shell.
func generatedValue(random *rand.Rand) string {
	parts := []string{"'", `"`, `\`, "`echo no`", "$(echo no)", "$HOME", "${", "$1", " ", "  ", "\t", "\n", ";", "&", "|", "(", ")", "*", "?", "~",
		"#", "!", "{}", "{v}", "-n", "%s", "é", "a", `'\''`, "\\\n", "\x01", "="}
	var b strings.Builder
	for range random.IntN(6) {
		b.WriteString(parts[random.IntN(len(parts))])
	}
	return b.String()
}

// generatedWord returns a word of a script with placeholders, and the argument that it must become.
func generatedWord(random *rand.Rand, value string, depth int) (word, want string) {
	forms := [][2]string{{"{}", "V"}, {"'{}'", "V"}, {`"{}"`, "V"}, {`'a"{}"\'`, `a"V"\`}, {`"'{}' \"{}\$"`, `'V' "V$`}, {`\'{}\"`, `'V"`},
		{`x#{}`, "x#V"}, {`"${none:-)}{}"`, ")V"}, {`$((1+(2)))'{}'`, "3V"}, {"\"`echo \"'\"`{}\"", "'V"}, {`'$('{}')'`, "$(V)"}, {`"$'{}"`, "$'V"}}
	for range 1 + random.IntN(3) {
		if depth > 0 && random.IntN(3) == 0 {
			inner, text := generatedWord(random, value, depth-1)
			word, want = word+`"$( (:); printf '%s.' `+inner+` # ')"`+"\n"+`)"`, want+text+"."
		} else {
			f := forms[random.IntN(len(forms))]
			word, want = word+f[0], want+strings.ReplaceAll(f[1], "V", value)
		}
	}
	return word, want
}

func TestShellKeepsValuesAsText(t *testing.T) {
	shells := []string{Shell}
	if bash, err := exec.LookPath("bash"); err == nil { // it is /bin/sh on many systems
		shells = append(shells, bash)
	}
	random := rand.New(rand.NewPCG(28, 1))
	for i := range 80 {
		value, script, want := generatedValue(random), "printf '<%s>'", ""
		for range 2 {
			word, text := generatedWord(random, value, 2)
			script, want = script+" "+word, want+"<"+text+">"
		}
		if i%8 == 0 {
			script, want = "printf '<%s>'", "<"+value+">"
		}
		template, err := Parse([]string{script}, true)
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
	if got, err := exec.CommandContext(t.Context(), Shell, "-c", Quote(args)).Output(); err != nil || string(got) != want {
		t.Errorf("%v, %q; want %q", err, got, want)
	}
}

func TestShellRefusesUncertainPlaces(t *testing.T) {
	for script, where := range map[string]string{
		"echo `echo {}`": "backquotes", "cat <<E\n{}\nE": "here-document", `echo ${a:-{}x}`: "inside ${", `echo \{}`: "backslash", `echo "${}"`: "after $",
		"echo # {}": "comment", "echo #": "comment", `echo $(({} + 1))`: "arithmetic", `(( {} ))`: "arithmetic", `echo $'a{}'`: "after $'",
		`echo "$(case a in a) echo {};; esac)"`: "case", `echo $(( $(echo {}) ))`: "arithmetic",
	} {
		if _, err := expand([]string{script}, true, `{"v":"a"}`); err == nil || !strings.Contains(err.Error(), where) {
			t.Errorf("%s: %v; want %s", script, err, where)
		}
	}
	args, err := expand([]string{"echo", "$(({} * {#}))", "$#"}, true, "-6")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := exec.CommandContext(t.Context(), args[0], args[1:]...).Output(); string(got) != "-42 0\n" {
		t.Errorf("%q, %v", got, err)
	}
}

// No line and no input may end the client.
func TestGeneratedLinesDoNotPanic(t *testing.T) {
	random := rand.New(rand.NewPCG(28, 3))
	parts := strings.Split("{ } {} {v} $ ( ) (( \\ ' \" ` # << \n case . / ${ v", " ")
	for range 20_000 {
		line := ""
		for range 1 + random.IntN(8) {
			line += parts[random.IntN(len(parts))]
		}
		if args, err := expand([]string{line}, random.IntN(2) == 0, `{"v":"1"}`); err == nil && len(args) == 0 {
			t.Fatalf("%q has no arguments", line)
		}
	}
}
