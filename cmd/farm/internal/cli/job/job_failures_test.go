package job

import (
	"regexp"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
)

func TestCancelledInputsDoNotHideFailures(t *testing.T) {
	for _, c := range []struct {
		terminal      bool
		rows, message string
	}{{false, "nine ten two three", ""}, {true, "nine ten", "2 cancelled inputs"}} {
		var out, said strings.Builder
		a := &actions{io: &console.Streams{Out: &out, Err: &said, OutTerm: c.terminal}}
		a.printFailures([]failureRow{{position: 10, value: "ten"}, {position: 9, value: "nine"}},
			[]failureRow{{position: 3, value: "three"}, {position: 2, value: "two"}})
		rows := strings.Join(regexp.MustCompile(`[a-z]+`).FindAllString(out.String(), -1), " ")
		if rows != c.rows || !strings.Contains(said.String(), c.message) || c.message == "" && said.Len() > 0 {
			t.Errorf("%+v: got %q and %q", c, &out, &said)
		}
	}
}
