package live

import (
	"fmt"
	"strings"
	"testing"

	ns "farm/namespace"
)

func TestMessageArguments(t *testing.T) {
	w := newTown(t)
	w.play(`
		to> import "fmt"; type S struct{ a, B int }; func None() int { return 1 }; func Float(x float64) string { return fmt.Sprint(x) }
		to> func Struct(s S) int { return s.a + s.B }; func Many(n int, xs ...any) (s string) { for _, x := range xs { s += fmt.Sprintf("%T ", x) }; return }`)
	for call, want := range map[string]string{
		`"None"`:                          `1`,
		`"Float", 2`:                      `"2"`,
		`"Float", math.Inf(1)`:            `"+Inf"`,
		`"Struct", S{3, 4}`:               `7`,
		`"Struct", struct{ B int }{4}`:    `4`,
		`"Many", 1`:                       `""`,
		`"Many", 1, 2, nil, S{}, []int{}`: `"int <nil> main.S []int "`,
		`"Float"`:                         "Float takes 1, the message has 0",
		`"Float", 1, 2`:                   "Float takes 1, the message has 2",
		`"Struct", struct{ C int }{4}`:    "argument 1 of Struct",
		`"Float", func() {}`:              "farm.Send: argument 1",
		`"Gone"`:                          "namespace to has no function Gone",
	} {
		res, err := w.run("", ns.Run{Source: `import ("farm"; "math"); type S struct{ a, B int }; farm.Send("to", ` + call + ")"})
		if err == nil {
			m := res.Submissions[0]
			res, err = w.run(m.Namespace, ns.Run{Call: m.Call, Inputs: m.Inputs, Encoded: m.Encoded, Message: m.Encoded != nil, Strict: true})
		}
		if err == nil && (len(res.Results) != 1 || string(res.Results[0].JSON) != want) || err != nil && (len(want) < 15 || !strings.Contains(fmt.Sprint(err), want)) {
			t.Errorf("%s: got %s, %v; want %s", call, res.Results, err, want)
		}
	}
}
