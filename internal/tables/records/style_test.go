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
		{"a.csv", "a,b\n\"2,3\",3.459\n", floats, "", "can be 3.459 or 3459"},
		{"a.csv", "a,b\n\"2,3\",\"1,000\"\n", "struct{A float64; B int}", "", "can be 1.000 or 1000"},
		{"a.jsonl", `{"a":"2,3","b":"3.459"}`, floats, "", "can be 3.459 or 3459"},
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

func TestJSONHasTheConversionOfTables(t *testing.T) {
	for _, c := range []fileCase{
		{"a.jsonl", `{"a": null, "b": null, "c": null, "d": "NaN"}`, "struct{A *int; B []int; C string; D float64}", `{"a": null, "b": null, "c": null, "d": "NaN"}`, ""},
		{"a.jsonl", `{"at":"2024-01-30 18:00:00", "n":3.0, "id":12, "x":1}`, "struct{At time.Time; N int; ID string}", `{"at":"2024-01-30T18:00:00Z","n":3,"id":"12","x":1}`, ""},
		{"a.jsonl", "{\"at\":\"2/4/2012\"}\n{\"at\":\"13/4/2012\"}\n", "struct{At time.Time}", "{\"at\":\"2012-04-02T00:00:00Z\"}\n{\"at\":\"2012-04-13T00:00:00Z\"}\n", ""},
		{"a.jsonl", `{"at":"2/4/2012"}`, "struct{At time.Time}", "", "can be 2012-02-04 or 2012-04-02"},
		{"a.jsonl", `{"at":1706486400000}`, "struct{At time.Time}", "", "is not a time"},
		{"a.jsonl", `{"unit_price":2.5}`, "struct{UnitPrice float64}", `{"UnitPrice":2.5}`, ""},
		{"a.jsonl", `{"created_at":"soon"}`, "struct{CreatedAt time.Time}", "", "is not a time"},
		{"a.jsonl", `{"_type":"doc","n":1}`, "struct{Type string; N int}", "", "give Type the tag"},
		{"a.jsonl", `{"userId":1,"user_id":2} {"user_id":3,"n":1}`, "struct{UserID, N *int}", `{"userId":1,"user_id":2}` + "\n" + `{"user_id":3,"n":1}`, ""},
		{"a.jsonl", `{"user_id":3} {"userId":1,"user_id":2}`, "struct{UserID int}", `{"UserID":3}`, `has both "userId" and "user_id"`},
		{"a.jsonl", `{"id":1,"temp":2}`, "struct{ID int; Temperature float64}", "", `the keys are "id, temp"`},
		{"a.jsonl", `{"a, b":1,"a, c":2}`, "struct{B int `column:\"a, b\"`; C int `column:\"a, c\"`}", `{"B":1,"C":2}`, ""},
	} {
		c.check(t, ReaderOptions{})
	}
	fileCase{"a.jsonl", `{"a":"NA","b":-999.0}`, "struct{A, B *int}", `{"a":null,"b":null}`, ""}.check(t, ReaderOptions{Missing: []string{"NA", "-999"}})
	fileCase{name: "a.jsonl", text: `{"a":-999}`, row: "struct{A int}", says: "has -999 at"}.check(t, ReaderOptions{Missing: []string{"-999"}})
}
