package records

import (
	"strings"
	"testing"
)

// fileCase is a file, its first records for a row type, and a part of its notes or of its error.
type fileCase struct{ name, text, row, want, says string }

func (c fileCase) check(t *testing.T, o ReaderOptions) {
	t.Helper()
	o.Type = compileInferred(t, c.row)
	got, r, err := read(c.name, c.text, o)
	said := ""
	if r != nil {
		said = strings.Join(r.Notes(), "\n")
	}
	if err != nil {
		said += err.Error()
	}
	if !strings.HasPrefix(got, c.want) || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
		t.Errorf("%.80q for %s gives %.200q and says %q, want %q and %q", c.text, c.row, got, said, c.want, c.says)
	}
}

func TestEachColumnHasItsStyle(t *testing.T) {
	const floats, times = "struct{A, B float64}", "struct{A, B time.Time}"
	far := strings.Repeat("2/4/2012,4/4/2012\n", sampleBytes/4)
	for _, c := range []fileCase{
		{"a.csv", "a,b\n\"2,3\",3.459\n1,0.5\n", floats, `{"A":2.3,"B":3.459}`, ""},
		{"a.csv", "a,b\n\"2,3\",3.459\n", floats, `{"A":2.3,"B":3459}`, `"3.459" in column "b" as 3459`},
		{"a.csv", "a,b\n\"2,3\",\"1,000\"\n", "struct{A float64; B int}", `{"A":2.3,"B":1}`, `"1,000" in column "b" as 1.000`},
		{"a.jsonl", `{"a":"2,3","b":"3.459"}`, floats, `{"a":2.3,"b":3459}`, `at "b" that farm reads as 3459`},
		{"a.csv", "a;b\n2,3;3.459\n", floats, `{"A":2.3,"B":3459}`, ""},
		{"a.csv", "a;b\n" + strings.Repeat("2,3;3.459\n", sampleBytes/4) + "1;0.5\n", floats, "", "does not fit the decimal sign"},
		{"a.csv", "a,b\n2/4/2012,2/4/2012\n13/4/2012,4/13/2012\n", times, `{"A":"2012-04-02T00:00:00Z","B":"2012-02-04T00:00:00Z"}`, ""},
		{"a.csv", "a,b\n" + far + "13/4/2012,4/4/2012\n", times, `{"A":"2012-04-02T00:00:00Z"`, ""},
		{"a.csv", "a,b\n13/4/2012,4/4/2012\n" + far + "4/13/2012,4/4/2012\n", times, "", "in another order"},
		{"a.csv", "a,b\n2/4/2012,13/4/2012\n", times, "", "can be 2012-02-04 or 2012-04-02"},
		{"a.txt", "2/4/2012\n13/4/2012\n", "= time.Time", `"2012-04-02T00:00:00Z"`, ""},
	} {
		c.check(t, ReaderOptions{})
	}
}

func TestShortRows(t *testing.T) {
	const row = "struct{A int; B *int; C string}"
	for _, c := range []fileCase{
		{"a.csv", "a;b;c\n1;2\n3;4;x\n5;6", row, `{"A":1,"B":2,"C":""}` + "\n" + `{"A":3,"B":4,"C":"x"}` + "\n" + `{"A":5,"B":6,"C":""}`, "line 2 has 2 columns"},
		{"a.csv", "a,b,c\n1\n2,3,x\n", row, `{"A":1,"B":null,"C":""}`, `line 2 has only the cell "1"`},
		{"a.csv", "a,b,c\n1,2,x\n3,4", row, "", "may be incomplete"},
		{"a.csv", "a,b\n1,2\n3\n", "struct{A, B int}", "", "the cell is empty"},
	} {
		c.check(t, ReaderOptions{})
	}
}

func TestJSONHasTheConversionOfTables(t *testing.T) {
	for _, c := range []fileCase{
		{"a.jsonl", "{\"t\": 1}\n{\"t\": null}\n", "struct{T float64}", "{\"t\": 1}\n{\"t\": null}\n", `line 2 has null at "t", which float64 gets as the zero value`},
		{"a.jsonl", `{"p": [1, 2, 3]}`, "struct{P [2]int}", `{"p": [1, 2, 3]}`, `a list at "p" of another length than [2]int`},
		{"a.jsonl", `{"p": [1]}`, "struct{P [2]int}", `{"p": [1]}`, "another length"},
		{"a.jsonl", `{"p": [1, 2]}`, "struct{P [2]int}", `{"p": [1, 2]}`, ""},
		{"a.csv", "n,p\n1,\"[1,2,3]\"\n", "struct{N int; P [2]int}", `{"N":1,"P":[1,2,3]}`, "another length than [2]int"},
		{"a.jsonl", "12\nnull\n", "= float64", "12\nnull\n", "line 2 has null,"},
		{"a.jsonl", "[12, null, 18]\n", "[]float64", "[12, null, 18]\n", `null at "[1]"`},
		{"a.jsonl", `{"m": {"x": [{"n": null}]}}`, "struct{M map[string][]struct{N int}}", "", `null at "m[x][0].n"`},
		{"a.jsonl", `{"a": null, "b": null, "c": null, "d": "NaN"}`, "struct{A *int; B []int; C string; D float64}", `{"a": null, "b": null, "c": null, "d": "NaN"}`, ""},
		{"a.jsonl", `{"at":"2024-01-30 18:00:00", "n":3.0, "id":12, "x":1}`, "struct{At time.Time; N int; ID string}", `{"at":"2024-01-30T18:00:00Z","n":3,"id":"12","x":1}`, ""},
		{"a.jsonl", "{\"at\":\"2/4/2012\"}\n{\"at\":\"13/4/2012\"}\n", "struct{At time.Time}", "{\"at\":\"2012-04-02T00:00:00Z\"}\n{\"at\":\"2012-04-13T00:00:00Z\"}\n", ""},
		{"a.jsonl", `{"at":"2/4/2012"}`, "struct{At time.Time}", `{"at":"2/4/2012"}`, "can be 2012-02-04 or 2012-04-02"},
		{"a.jsonl", `{"at":1706486400000}`, "struct{At time.Time}", `{"at":1706486400000}`, "is not a time"},
		{"a.jsonl", `{"unit_price":2.5}`, "struct{UnitPrice float64}", `{"UnitPrice":2.5}`, ""},
		{"a.jsonl", `{"created_at":"soon"}`, "struct{CreatedAt time.Time}", `{"CreatedAt":"soon"}`, "does not fit the field CreatedAt"},
		{"a.jsonl", `{"_type":"doc","n":1}`, "struct{Type string; N int}", `{"_type":"doc","n":1}`, "give Type the tag"},
		{"a.jsonl", `{"userId":1,"user_id":2} {"user_id":3,"n":1}`, "struct{UserID, N *int}", `{"userId":1,"user_id":2}` + "\n" + `{"user_id":3,"n":1}`, ""},
		{"a.jsonl", `{"user_id":3} {"userId":1,"user_id":2}`, "struct{UserID int}", `{"UserID":3}`, `has both "userId" and "user_id"`},
		{"a.jsonl", `{"id":1,"temp":2}`, "struct{ID int; Temperature float64}", `{"id":1,"temp":2}`, `the keys are "id, temp"`},
		{"a.jsonl", `{"a, b":1,"a, c":2}`, "struct{B int `column:\"a, b\"`; C int `column:\"a, c\"`}", `{"B":1,"C":2}`, ""},
	} {
		c.check(t, ReaderOptions{})
	}
	fileCase{"a.jsonl", `{"a":"NA","b":-999.0}`, "struct{A, B *int}", `{"a":null,"b":null}`, ""}.check(t, ReaderOptions{Missing: []string{"NA", "-999"}})
	fileCase{"a.jsonl", `{"a":-999}`, "struct{A int}", `{"a":-999}`, "which int gets as it is"}.check(t, ReaderOptions{Missing: []string{"-999"}})
}
