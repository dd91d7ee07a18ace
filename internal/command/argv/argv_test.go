package argv

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func expand(line []string, input string) ([]string, error) {
	t, err := Parse(line, nil)
	if err != nil {
		return nil, err
	}
	args, err := t.Expand(json.RawMessage(input), 7)
	return args, cmp.Or(err, t.CheckSpelling(json.RawMessage(input), nil))
}

// The expected parts are those that GNU parallel prints.
func TestPartsOfPaths(t *testing.T) {
	for path, want := range map[string]string{
		"a/b.c/d.tar.gz": "a/b.c/d.tar|d.tar.gz|a/b.c|d.tar", "a/b.c/d": "a/b.c/d|d|a/b.c|d", "a/b.c/": "a/b.c/||a|", "/a": "/a|a|/|a",
		"/": "/||/|", "a//": "a//||.|", ".rc": "|.rc|.|", "d/.rc": "d/|.rc|d|", "a.": "a|a.|.|a", "..": ".|..|.|.", "../x": "../x|x|..|x",
		"": "||.|", "a//b": "a//b|b|a|b", "//a": "//a|a|/|a", "a/./b": "a/./b|b|a/.|b", "./": "./||.|",
	} {
		got, err := expand([]string{"p", "{.}|{/}|{//}|{/.}"}, `"`+path+`"`)
		if err != nil || got[1] != want {
			t.Errorf("%q: %q, %v; want %q", path, got, err, want)
		}
	}
}

func TestExpand(t *testing.T) {
	const row = `{"rate":0.10,"path":"d/x.y","first name":"a b"}`
	for _, c := range []struct{ line, input, want string }{ // | separates arguments; ! begins a part of an error
		{"p|{}|x{#}{}", `"a b"`, "p|a b|x7a b"},
		{"p|{..}|{/..}.x|{1..}|Out{..}.x|-O{..}|{{..}}", `"d.e/a.tar.gz"`, "p|d.e/a|a.x|d.e/a|Outd.e/a.x|-Od.e/a|{..}"},
		{"p|{..}", `["d.e/a",".rc","d/.rc.a.b","..","a..b",""]`, "p|d.e/a|.rc|d/.rc|..|a|"},
		{"p|{path/..}|{No..}|{a..}", `{"path":"d/x.y.z","No.":"1.2.3","a..":"b.c"}`, "p|x|1.2|b.c"},
		{"grep|Point {..} =>|(Point{..})|${path/..}|${..}|{1..3}", `"f"`, "grep|Point {..} =>|(Point{..})|${path/..}|${..}|{1..3}|f"},
		{"p|-v", `"a b"`, "p|-v|a b"},
		{"p|{#}", `"a"`, "p|7"},
		{"p", row, "p|0.10|d/x.y|a b"},
		{"p|{}|<{}>", `["a",1e3]`, "p|a|1e3|<a 1e3>"},
		{"p|{2}|{1/.}", `["d/a.b",12345678901234567890]`, "p|12345678901234567890|a"},
		{"p|{2}", `{"column1":"a","column2":"b"}`, "p|b"},
		{"p|{rate}|{path/.}|{first name}|${rate}", row, "p|0.10|x|a b|${rate}"},
		{"p|{a}|{b}|{c}", `{"a":null,"b":[1, {"x": true}],"c":"\ud83d\ude00\\ud800\ufffd"}`, "p||[1,{\"x\":true}]|😀\\ud800\ufffd"},
		{"p|{a}|{b}", `{"a":"{b}","b":"{} {{}}"}`, "p|{b}|{} {{}}"},
		{"p|{{}}|{{rate}}|{{{rate}}}|{{%}}", row, "p|{}|{rate}|{0.10}|{%}"},
		{"awk|{print $1} {if (x) {print}} END {exit}|{path}", row, "awk|{print $1} {if (x) {print}} END {exit}|d/x.y"},
		{"jq|{a: {b: {rate}}, c}|{a,b}|{{.x}}", row, "jq|{a: {b: 0.10}, c}|{a,b}|{{.x}}"},
		{"jq|{name}|a{{3}}|{}", `"f"`, "jq|{name}|a{3}|f"},
		{"p|{1}|{1.}|x{1/}|out{1}", `"d/a.b"`, "p|d/a.b|d/a|xa.b|outd/a.b"},
		{"p|{1}|{.}", `{"n":"a.b"}`, "p|a.b|a"},
		{`p|[0-9]{1}(ab){2}\d{3}|a{1,3}|${1}`, `"f"`, `p|[0-9]{1}(ab){2}\d{3}|a{1,3}|${1}|f`},
		{"p|a{1}|{}", `"f"`, "!{{1}}"},
		{"p|a{3}|{}", `"f"`, "!{{3}}"},
		{"p|{1}|{2}", `"f"`, "!has {2}, but the input has no columns"},
		{"p|{1}", row, `!no column "1"`},
		{"p|${HOME} %{http_code} @{u}|{rate}", row, "p|${HOME} %{http_code} @{u}|0.10"},
		{"p|[a]{3}|{{}}|}{", "null", "p|[a]{3}|{}|}{"},
		{"p|<{}>", "null", "p|<>"},
		{"p|{rte}", row, `!no column "rte"`},
		{"p|{}|{rte.}", row, `!no column "rte"`},
		{"p|{frist name}", row, "!write {first name} for"},
		{"p|{RATE}|{Path/}|{first_name}|{First Name}|{first-name}", row, "p|0.10|x.y|a b|a b|a b"},
		{"p|{a}|{A}", `{"a":1,"A":2}`, "p|1|2"},
		{"p|{name}", `{"Name":1,"NAME":2}`, "!two columns"},
		{"awk|{print}|{n--}|{count++}|{print x}|%{url}|{ n }|{N}", `{"Print":1,"n":2,"count":3,"URL":4}`, "awk|{print}|{n--}|{count++}|{print x}|%{url}|{ n }|2"},
		{"p|{learn-rate}|{n}", `{"learning-rate":1,"n":2}`, "!{learning-rate}"},
		{"p|{{learn-rate}}|{n}", `{"learning-rate":1,"n":2}`, "p|{learn-rate}|2"},
		{"p|{a-b}", `"f"`, "!has no columns"},
		{"p|{rate}|{path.name}", row, "!write {path} for the whole column"},
		{"p|{path[0]/.}", row, "!write {path} for the whole column"},
		{"p|out{rate:.2f}", row, "!write {rate} for the whole column"},
		{"p|{{rate:.2f}}|{{path.name}}|{{other.name}}|{math.pi}|{rate}", row, "p|{rate:.2f}|{path.name}|{{other.name}}|{math.pi}|0.10"},
		{"p|{a.b}", `{"a":1,"a.b":2}`, "p|2"},
		{"p|{other.name}", row, "!add {}"},
		{"p|{ rate }", row, "!{rate}"},
		{"p|{other.name}|{}", `{"a":1}`, "p|{other.name}|1"},
		{"p|{path./}", row, "!{path/.}"},
		{"p|{./}", `"f"`, "!{/.}"},
		{"cp|{}|{name}", `"f"`, "!{{name}}"},
		{`python3|-c|print(f"{x}")|{}`, `"f"`, `python3|-c|print(f"{x}")|f`},
		{`perl|-pe|s/\p{L}/$ENV{HOME}/|{}`, `"f"`, `perl|-pe|s/\p{L}/$ENV{HOME}/|f`},
		{"p|$(cat {} {name})", `"f"`, "!{{name}}"},
		{"jq|.|{}|out/{name}", `"f"`, "!{{name}}"},
		{"jq|{id:.id}|{.id}|{id,n}|{id:1}", `{"id":1}`, "jq|{id:.id}|{.id}|{id,n}|{id:1}|1"},
		{"p|{3}", `[1,2]`, `!no column "3"`},
		{"p|{rate}", `"a"`, "!has no columns"},
		{"p|{a}", `{"a":1,"a":2}`, "!two columns"},
		{"p|{%}", `"a"`, "!no placeholder {%}"},
		{"p|{}", `"a\u0000"`, "!NUL"},
		{"p|{}", "\"a\xff\"", "!not valid UTF-8"},
		{"p|\xff", `"a"`, "!not valid UTF-8"},
		{"p|{}", `"\ud800x"`, "!surrogate"},
		{"p|{}", `{"a"`, "!not JSON"},
		{"{}", `""`, "!empty"},
	} {
		got, err := expand(strings.Split(c.line, "|"), c.input)
		if want, fails := strings.CutPrefix(c.want, "!"); fails != (err != nil) || fails && !strings.Contains(err.Error(), want) || !fails && strings.Join(got, "|") != want {
			t.Errorf("%s with %s: %q, %v; want %s", c.line, c.input, got, err, c.want)
		}
	}
}

func TestLimits(t *testing.T) {
	longest := `"` + strings.Repeat("x", MaxArg) + `"`
	if _, err := expand([]string{"p", "{}"}, longest); err != nil {
		t.Error(err)
	}
	for _, line := range [][]string{{"p", "{}x"}, {"p", "{}", "{}"}, {"p", strings.Repeat("{}", 50_000)}} {
		if _, err := expand(line, longest); !errors.Is(err, ErrLimit) {
			t.Errorf("%.20q: %v", line, err)
		}
	}
	for _, v := range []string{"A", "=b", "1A=b", "A B=c", "FARM_TASK=x", "A=\x00", "A=" + longest} {
		if CheckEnv([]string{v}) == nil {
			t.Errorf("the variable %.20q is accepted", v)
		}
	}
}

type unusedLanguage struct{ Language }

func TestProgram(t *testing.T) {
	for line, want := range map[string]string{"./a {} | wc": "./a", "./a>b": "./a", "./{} x": "", "A=b/c d": "", "'./a'": "", "$D/a": ""} {
		if template, err := ParseScript([]string{line}, unusedLanguage{}); err != nil || template.Program() != want {
			t.Errorf("%s: %v; want %q", line, err, want)
		}
	}
}

func TestOutputSurvivesItsEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	outputs := [][]byte{nil, make([]byte, 1<<20), []byte(`{"base64":"QQ=="}`)}
	for range 500 {
		var out []byte
		for range random.IntN(12) {
			out = append(out, []string{"a", "\n", "\x00", "\x1f", `"`, `\`, "é", "\u2028", "\ufffd", "\x7f", "\xed\xa0\x80", "\xff"}[random.IntN(12)]...)
		}
		outputs = append(outputs, out)
	}
	for _, out := range outputs {
		result := EncodeOutput(out)
		if got, err := DecodeOutput(result); err != nil || !bytes.Equal(got, out) || len(result) > 2*len(out)+100 {
			t.Fatalf("%.40q became %.40s and then %.40q: %v", out, result, got, err)
		}
	}
	for _, result := range []string{"", "null", "1", "{}", `{"base64":"?"}`} {
		if _, err := DecodeOutput(json.RawMessage(result)); err == nil {
			t.Errorf("%s is accepted", result)
		}
	}
}

func TestOutputAsValue(t *testing.T) {
	type point struct{ X int }
	for out, want := range map[string]any{"a\n": "a\n", "\xff": "\xff", "QQ==": []byte("QQ=="), "  007\n": 7, "255": uint8(255), ".5\n": 0.5,
		"true\n": true, `{"X": 1}` + "\n": point{1}, "[1,2]": []int{1, 2}} {
		to := reflect.New(reflect.TypeOf(want))
		if err := UnmarshalOutput(EncodeOutput([]byte(out)), to.Interface()); err != nil || !reflect.DeepEqual(to.Elem().Interface(), want) {
			t.Errorf("%q: %v, %v", out, to.Elem(), err)
		}
	}
	for out, to := range map[string]any{"": new(int), "null": new(int), "1.5": new(int), "1\n2\n": new(float64), "256": new(uint8), "-1": new(uint),
		"{}{}": new(point), `{"X":"a"}`: new(point), "[\"\xff\"]": new([]string)} {
		if err := UnmarshalOutput(EncodeOutput([]byte(out)), to); err == nil || !strings.Contains(err.Error(), "the command printed") {
			t.Errorf("%q as %T: %v", out, to, err)
		}
	}
}

func TestNames(t *testing.T) {
	template, err := Parse([]string{"p", "{a}{b/.}{3}{print}{x y}"}, nil)
	if err != nil || !slices.Equal(template.Names(), []string{"{a}", "{b/.}"}) || !template.NeedsColumns() {
		t.Errorf("%q, %v", template.Names(), err)
	}
}

func TestMentions(t *testing.T) {
	for arg, want := range map[string]bool{"{a}": true, "x{a/.}y": true, "{}": false, "a": false, "{{a}}": false, "{ab}": false, "{A}": true} {
		template, err := Parse([]string{"echo", arg}, nil)
		if err != nil || template.Mentions("a") != want {
			t.Errorf("%s: want %t; %v", arg, want, err)
		}
	}
}
