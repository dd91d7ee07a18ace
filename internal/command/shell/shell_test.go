package shell

import (
	"strings"
	"testing"
)

func TestMisread(t *testing.T) {
	for script, want := range map[string]string{
		"a {} &> log": "&>", "diff <(a) b": "<(…)", "[[ -f {} ]]": "[[ … ]]", "cp a.{b,c}": "{a,b} and {1..9}", "echo {1..3}": "{a,b} and {1..9}",
		"a |& b": "|&", "a <<< {x}": "<<<", "source e; a": "source", "echo $(( {n} + $RANDOM ))": "$RANDOM", "a >& log": ">&", "echo ${f/a/b}": "${NAME/OLD/NEW}",
		"[ a == b ]": "== in a test", "echo -e a": "echo -e",
		"a {} {.} {/.} {..} {#} 2>&1 | b '&>' \"[[\" ${x:-a} && . ./e": "", "awk '{print $1,$2}' {}": "", "cat <<E\n{a,b}\nE": "", "echo '": "",
		"SECONDS=5; sleep $SECONDS; echo $UID ${RANDOM:-1}": "", "echo $[1+2]": "$[…]",
	} {
		err := Line{Command: []string{script}, Shell: true, Env: map[string]string{"UID": "1"}}.checkPortable()
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), "uses "+want+",")) {
			t.Errorf("%s: %v; want %q", script, err, want)
		}
	}
}

func TestPrograms(t *testing.T) {
	for script, want := range map[string]string{
		"cat {} | ./f | wc": "cat ./f wc", "A=1 bin/a $(b/c) && '../d e'": "bin/a b/c ../d e", "timeout 5 nice -n 3 ./a x/y": "./a", ". ./env; ./{} ; $D/a": "./env",
		"cc -o a a.c && ./a": "cc", "cat {} >a; ./a": "cat", "cd d; ./a": "cd", "echo $(({n})) | ./a | ./a": "echo ./a ./a",
	} {
		var names []string
		for _, p := range Programs(script) {
			names = append(names, p.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %q; want %q", script, got, want)
		}
	}
	const script = `cat {größe} | "../a b" | wc`
	programs := Programs(script)[1:2]
	programs[0].Name = "./a b"
	if got := Rename(script, programs); got != `cat {größe} | './a b' | wc` {
		t.Error(got)
	}
}
