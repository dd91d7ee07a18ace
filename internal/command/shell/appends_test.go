package shell

import (
	"strings"
	"testing"
)

func TestAppends(t *testing.T) {
	for script, want := range map[string]string{
		`echo a >>rows.csv`:                          "rows.csv",
		`tool 2>>./log &>>'a b' >>x\ y`:              "log,a b,x y",
		`for i in 1 2; do echo $i >>"n"; done >>n`:   "n",
		`bash -e -c 'echo "$1" >>rows' - value`:      "rows",
		`echo head >rows; echo a >>rows`:             "",
		`rm -f rows; echo a >>rows`:                  "",
		`cd sub && echo a >>rows`:                    "",
		`echo a >>$TMPDIR/rows; echo $((8 >> 1))`:    "",
		`python3 -c 'print(a >> b)'; echo '>>quote'`: "",
	} {
		if got := strings.Join(Appends(script), ","); got != want {
			t.Errorf("%s appends to %q, want %q", script, got, want)
		}
	}
}
