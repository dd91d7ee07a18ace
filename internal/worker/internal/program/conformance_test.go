package program_test

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// conformance is a map that must have the same outcome for a cell and for a program.
type conformance struct {
	tasks.Map
	inputs string // JSON values, separated by spaces
	failed int    // number of inputs that fail
	// cause is in the errors of both kinds, whose texts differ otherwise. If it is empty, the
	// errors are equal.
	cause string
}

func call(name string) tasks.Map { return tasks.Map{Call: name} }

func TestConformanceOfValues(t *testing.T) {
	tier.Gate(t)
	conform(t, []conformance{
		{call("Int"), `1 -9223372036854775808 9007199254740993 null 9223372036854775808 1.5 "1" "x"`, 4, ""},
		{call("Uint"), `18446744073709551615 -1`, 1, ""},
		{call("Float"), `0.1 -0 1e21 1e-7 "NaN" "-Inf" 1e999`, 1, ""},
		{call("Text"), `"" "é<&>\u2028" "\ud800" 1 [1]`, 1, ""},
		{call("Bytes"), `"/w==" null "*"`, 1, ""},
		{call("Any"), `null 9007199254740993 {"a":[1,0.5,"b",true]}`, 0, ""},
		{call("TypeOf"), `1 9007199254740993 [] {} null`, 0, ""},
		{call("Struct"), `{} null {"x":1,"Y":null,"name":"a","Weight":"0.5","Next":{"X":2}} {"Z":1} {"X":"a"} [] {"x":1,"name":"a","Weight":"0.5","Next":{"X":2}}`, 5, ""},
		{tasks.Map{Call: "Struct", Strict: true}, `{"X":1} {"Z":1} {"Next":{"Z":1}}`, 2, ""},
		{call("Pointer"), `null {"X":1}`, 0, ""},
		{call("Array"), `[1] [1,2] [1,2,3]`, 2, ""},
		{call("Keys"), `[[[2,1],true],[[1,2],false]]`, 0, ""},
		{call("Complex"), `"(1+2i)"`, 0, ""},
		{call("Methods"), `{"Level":"**","Score":1} {"Level":"*","Score":"NaN"}`, 0, ""},
		{call("Time"), `"2026-01-02T03:04:05.000000006+01:00" null "noon"`, 2, "noon"},
		{call("Big"), `123456789012345678901234567890`, 0, ""},
		{call("Private"), `{"N":1}`, 0, ""},
		{call("Several"), `["a",2] ["a"] ["a","b"] 1`, 3, ""},
		{call("Variadic"), `[1,[2,3]] [1,null]`, 0, ""},
		{call("None"), `1 2`, 0, ""},
		{call("Invalid"), `1`, 1, ""},
		{call("ErrorValue"), `1`, 0, ""},
		{call("OnlyFault"), `1 -1`, 1, ""},
		{call("WithFault"), `1 -1`, 1, ""},
		{call("WithFaults"), `null ["a","b"]`, 1, ""},
		{call("WithCode"), `1`, 0, ""},
		{call("Cycle"), `0 1 2`, 1, ""},
		{call("Function"), `1`, 1, "chan"},
		{call("Large"), `1 600000 2`, 0, ""},
		{tasks.Map{Call: "Facts", Args: map[string]string{"a": "b"}, CPUs: 1}, `1`, 0, ""},
		{tasks.Map{Call: "File", Files: map[string][]byte{"b": []byte("x"), "a": nil}}, `"b" "c"`, 1, ""},
		{call("Act"), `"a" "error" "b"`, 1, ""},
		{call("Act"), `"a" "panic" "b" "panic"`, 2, "panic: boom (at "},
		{call("Act"), `"nil" "a"`, 1, "nil pointer dereference"},
		{call("Act"), `"a" "exit" "b"`, 1, " 3"},
		{call("Act"), `"exit0" "fatal" "goexit" "a"`, 3, "xit"},
		{call("Act"), `"goroutine" "a"`, 1, "elsewhere"},
		{tasks.Map{Call: "Measure", FoldCall: "AddStats"}, `0 1`, 2, "would drop the field"},
		{tasks.Map{Call: "Count", FoldCall: "AddAny"}, `1 2`, 0, ""},
		{tasks.Map{Call: "Raw", FoldCall: "AddAny"}, `1`, 1, ""},
		{tasks.Map{Call: "Float", FoldCall: "AddAny"}, `1 "NaN"`, 0, ""},
		{tasks.Map{Call: "Uint", FoldCall: "AddAny"}, `18446744073709551615`, 0, ""},
	})
}

func TestConformanceOfLimits(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "it ends a process without memory by itself")
	conform(t, []conformance{
		{tasks.Map{Call: "Act", Timeout: time.Second}, `"hang"`, 1, ""},
		{call("Act"), `"stack" "a"`, 1, "stack"},
		{call("Act"), `"memory" "a"`, 1, ""},
		{call("Large"), `1 67108864`, 1, "67108864 bytes"},
	})
}

func cellSource(u user) string {
	b, err := os.ReadFile("testdata/both/both.go")
	u.must(err)
	return strings.TrimPrefix(string(b), "package both\n")
}

func conform(t *testing.T, cases []conformance) {
	for _, c := range cases {
		t.Run(c.Call+c.FoldCall, func(t *testing.T) {
			u := use(t, both)
			asCell := c
			asCell.Source = cellSource(u)
			cell, program := asCell.outcomes(u), c.outcomes(u)
			for i := range cell {
				if cell[i] != program[i] {
					t.Errorf("outcome %d of %s:\n   cell: %.300s\nprogram: %.300s", i, c.inputs, cell[i], program[i])
				}
			}
		})
	}
}

// outcomes describes the result or the error of each input, and the result of the fold.
func (c conformance) outcomes(u user) (list []string) {
	var inputs []json.RawMessage
	for in := range strings.FieldsSeq(c.inputs) {
		inputs = append(inputs, json.RawMessage(in))
	}
	if c.FoldCall != "" {
		c.FoldNamespace = "fold" + tasks.NewID()
	}
	run, results := u.mapAll(c.Map, inputs)
	failed := 0
	for _, r := range results {
		switch {
		case r.Error == nil:
			list = append(list, string(r.Value))
			continue
		case c.cause != "" && strings.Contains(r.Error.Message, c.cause):
			list = append(list, "error with "+c.cause)
		default:
			list = append(list, fmt.Sprint(r.Error.Kind, ": ", r.Error.Message))
		}
		failed++
	}
	if failed != c.failed {
		u.Errorf("%d inputs have failed, want %d: %.200q", failed, c.failed, list)
	}
	if c.FoldCall != "" {
		info, err := run.Fold(u.Context())
		u.must(err)
		list = append(list, string(info.Value))
	}
	return list
}

func TestFoldGetsTextThatJSONCannotHold(t *testing.T) {
	tier.Nightly(t)
	u := use(t, both)
	run, _ := u.mapAll(tasks.Map{Call: "Raw", FoldNamespace: "fold" + tasks.NewID(), FoldCall: "AddAny"}, encode(1))
	info, err := run.Fold(u.Context())
	u.must(err)
	if want := `["string \"\\xfe\""]`; string(info.Value) != want {
		t.Errorf("got %s, want %s", info.Value, want)
	}
}

// A cell passes these results on, and a program must not let them change silently.
func TestResultsThatAFoldCannotGet(t *testing.T) {
	tier.Nightly(t)
	u := use(t, both)
	for function, want := range map[string]string{"Unnamed": "declare a named type", "Held": "the fold cannot get the result"} {
		_, results := u.mapAll(tasks.Map{Call: function, FoldNamespace: "fold" + tasks.NewID(), FoldCall: "AddAny"}, encode(1))
		if e := results[0].Error; e == nil || !strings.Contains(e.Message, want) {
			t.Errorf("%s: %s, %v", function, results[0].Value, e)
		}
	}
}

func TestConformanceOfOutput(t *testing.T) {
	tier.Nightly(t)
	u := use(t, both)
	for _, source := range []string{cellSource(u), ""} {
		info := u.run(tasks.Task{Source: source, Call: "Print", Inputs: encode("a", "b")})
		if got := fmt.Sprintf("%s|%s|%s", info.Stdout, info.Stderr, info.Results); got != "out a\nout b\n|err a\nerr b\n|[null null]" {
			t.Errorf("%s: %q", info.Kind, got)
		}
	}
}

// BenchmarkShortCalls compares the time of an input for cells and programs.
func BenchmarkShortCalls(b *testing.B) {
	u := use(b, both)
	for _, chunk := range []int{1, tasks.MaxChunk} {
		for _, kind := range []string{"cell", "program"} {
			m := tasks.Map{Call: "Int", Chunk: chunk, Program: u.program}
			if kind == "cell" {
				m.Source, m.Program = "func Int(n int64) int64 { return n }", nil
			}
			b.Run(fmt.Sprintf("%s/chunk=%d", kind, chunk), func(b *testing.B) {
				for _, err := range u.Map(m, tasks.Values(make([]int, b.N))).Results(b.Context()) {
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
