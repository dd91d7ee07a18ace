package live

import (
	"fmt"
	"strings"
	"testing"

	ns "farm/internal/namespace"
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

// The limit counts each argument once, also if it needs its JSON at the receiver.
func TestLargeMessages(t *testing.T) {
	w := newTown(t)
	w.play(`to> type Fs []float64; func Same(xs []float64) int { return len(xs) }; func Other(xs Fs) int { return len(xs) }; func Page(s string) int { return len(s) }`)
	const floats = `xs := make([]float64, 30000); for i := range xs { xs[i] = 1 / float64(i+3) }; `
	for source, want := range map[string]string{
		floats + `for range 4 { farm.Send("to", "Same", xs) }`:                                                               "30000",
		floats + `for range 4 { farm.Send("to", "Other", xs) }`:                                                              "30000",
		`farm.Send("to", "Page", strings.Repeat("<b>", 300000))`:                                                             "900000",
		`farm.Submit(farm.Task{Namespace: "to", Call: "Page", Inputs: []string{farm.Input(strings.Repeat("<b>", 300000))}})`: "900000",
	} {
		sent, err := w.run("", ns.Run{Source: `import ("farm"; "strings"); ` + source})
		if err != nil || len(sent.Submissions) == 0 {
			t.Fatalf("%s: %v", source, err)
		}
		for _, m := range sent.Submissions {
			res, err := w.run(m.Namespace, ns.Run{Call: m.Call, Inputs: m.Inputs, Encoded: m.Encoded, Message: m.Encoded != nil, Strict: true})
			if err != nil || string(res.Results[0].JSON) != want {
				t.Errorf("%s: got %s, %v", source, res.Results, err)
			}
		}
	}
}
