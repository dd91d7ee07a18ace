package records

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
)

func TestBeside(t *testing.T) {
	for _, c := range []struct {
		name string
		rows [][3]string // input, result and failure
		want string
	}{
		{"plain values", [][3]string{{`1`, `"a"`, ""}, {`2`, ``, "panic: no"}}, "input,result,error\n1,a,\n2,,panic: no\n"},
		{"a failure first", [][3]string{{`{"a":1}`, ``, "no"}, {`{"b":2}`, `{"C":[3]}`, ""}}, "a,b,C,error\n1,,,no\n,2,[3],\n"},
		{"lists", [][3]string{{`[1,2]`, `[3]`, ""}}, "input1,input2,result1,error\n1,2,3,\n"},
		{"no result", [][3]string{{`"a"`, `null`, ""}}, "input,error\na,\n"},
		{"clashes", [][3]string{{`{"seed":1,"error":2}`, `{"Seed":3,"Error":4,"result_seed":5}`, ""}},
			"seed,input_error,result_result_Seed,result_Error,result_seed,error\n1,2,3,4,5,\n"},
		{"a clash between rows", [][3]string{{`{}`, `{"n":1}`, ""}, {`{"n":2}`, `{}`, ""}}, "n,result_n,error\n,1,\n2,,\n"},
		{"formulas", [][3]string{{`"=1+1"`, ``, "@x"}}, "input,error\n'=1+1,'@x\n"},
		{"nothing", nil, ""},
	} {
		b, err := NewResultTable()
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		for _, r := range c.rows {
			if err := b.Add(json.RawMessage(r[0]), json.RawMessage(r[1]), r[2]); err != nil {
				t.Fatal(err)
			}
		}
		table, err := b.Table()
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		var got strings.Builder
		if _, err := table.WriteText(&got, CSV, false); err != nil || got.String() != c.want {
			t.Errorf("%s: %v\n%swant\n%s", c.name, err, &got, c.want)
		}
	}
}

func TestNameArguments(t *testing.T) {
	for input, want := range map[string]string{
		`[1, ["a,b"]]`: `{"n":1,"input2":["a,b"]}`, `[1]`: `[1]`, `[1,2,3]`: `[1,2,3]`, `{"n":1}`: `{"n":1}`, `null`: `null`,
	} {
		if got := NameArguments(json.RawMessage(input), []string{"n", "_"}); string(got) != want {
			t.Errorf("%s: %s, want %s", input, got, want)
		}
	}
}

func BenchmarkBeside(b *testing.B) {
	rows, err := NewResultTable()
	if err != nil {
		b.Fatal(err)
	}
	defer rows.Close()
	for range b.N {
		rows.Add(json.RawMessage(`{"rate":0.1,"seed":12}`), json.RawMessage(`{"Months":63,"Peak":1.21}`), "")
	}
	table, err := rows.Table()
	if err != nil {
		b.Fatal(err)
	}
	defer table.Close()
	table.WriteText(io.Discard, CSV, false)
}

func TestColumnsThatAreNoParameterAreKept(t *testing.T) {
	const row = `{"sample":"007","seed":3,"rate":2}`
	example{name: "t.csv", text: "sample,Seed,rate\n007,3,2\n", typ: "func(rate, seed int)", o: ReaderOptions{KeepAll: true}, want: row}.run(t)
	if got, _ := Arguments([]byte(row), []string{"rate", "seed"}); string(got) != "[2,3]" {
		t.Errorf("the arguments are %s", got)
	}
}
