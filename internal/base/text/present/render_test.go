package present

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func valueOf(t testing.TB, v any) Value {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return Value{JSON: data, Type: fmt.Sprintf("%T", v)}
}

func raw(data, goType string) Value { return Value{JSON: []byte(data), Type: goType} }

func TestTexts(t *testing.T) {
	for _, c := range []struct {
		value Value
		want  string
		table bool
	}{
		{Value{}, "", false},
		{raw(`9007199254740993`, "int"), "9007199254740993", false},
		{valueOf(t, "<b>\x1b[31m\n\u202e"), `"<b>\x1b[31m\n\u202e"`, false},
		{raw(`[1.5,"NaN","-Inf"]`, "[]float64"), "[1.5, NaN, -Inf]", false},
		{raw(`["NaN"]`, "[]string"), `["NaN"]`, false},
		{raw(`[[{"a":1}],null]`, "([]T, error)"), `([{"a": 1}], null)`, false},
		{raw(`{"X":1,"Y":[]}`, "Point"), `{"X": 1, "Y": []}`, false},
		{raw(`[[1,2],[3]]`, "[][]int"), "[[1, 2], [3]]", false},
		{raw(`[{},{}]`, "[]struct{}"), "[{}, {}]", false},
		{raw(`{}`, "map[int]int"), "{}", false},
		{valueOf(t, make([]int, 1100)), "[" + strings.Repeat("0, ", 100) + "… 1,000 more]", false},
		{Value{JSON: []byte(`{}`), Shown: `[1,2,34…`}, "[1, 2, …]", false},
		{Value{Shown: `{"Next":{"$ref":"$"}}`, Missing: "it contains itself"}, "{\"Next\": {\"$ref\": \"$\"}}\nThe value is not complete: it contains itself", false},
		{raw(`[{"z":1,"a":"日本"},{"a":null},{"z":[1,2]}]`, "[]T"), "        z     a\n0       1  日本\n1          null\n2  [1, 2]", true},
		{raw(`{"a":1,"b\n":22}`, "map[string]int"), "     value\n  a      1\nb\\n     22", true},
		{raw(`{"k":{"X":1}}`, "map[string]T"), "   X\nk  1", true},
		{Value{JSON: []byte(`{}`), Type: "*mat.Dense", Shown: `[[1,"NaN"],[3,4]]`}, "   0    1\n0  1  NaN\n1  3    4", true},
		{Value{JSON: []byte(`{}`), Type: "*mat.Dense", Shown: `[[1,2],[3,4],[5,6…`}, "   0  1\n0  1  2\n1  3  4\n…  …  …\nat least 2 rows × 2 columns", true},
		{Value{JSON: []byte(`[{},{},{}]`), Type: "[]t", Shown: `[{"x":1},{"x":2…`}, "   x\n0  1\n…  …\n3 rows", true},
	} {
		if got := Render(c.value); got.Text != c.want || (got.HTML != "") != c.table {
			t.Errorf("%.60s %s: got\n%s\nwant\n%s\nHTML: %s", c.value.JSON, c.value.Shown, got.Text, c.want, got.HTML)
		}
	}
}

func TestLargeTablesShowBothEndsAndTheirSize(t *testing.T) {
	matrix := make([][40]int, 5000)
	matrix[4999][0] = 777
	out := Render(valueOf(t, matrix))
	for _, want := range []string{"<tr><th>14</th>", "<tr><th>…</th>", "<th>15</th><th>…</th></tr>", "<tr><th>4999</th><td>777</td>", "<p>5,000 rows × 40 columns</p>"} {
		if !strings.Contains(out.HTML, want) {
			t.Errorf("%s is missing in\n%s", want, out.HTML)
		}
	}
}

func TestTextOfUsersStaysText(t *testing.T) {
	const text = `<script>&amp;"' $x$ \(y\)`
	page := parseMarkup(t, Render(valueOf(t, map[string]map[string]string{text: {text: text}})).HTML, tableElements)
	if n := strings.Count(strings.Join(page, ""), text); n != 3 {
		t.Errorf("the text occurs %d times in %q", n, page)
	}
}

func TestElements(t *testing.T) {
	long := "[" + strings.Repeat("0,", MaxElements) + "0]"
	for value, want := range map[string]int{long: 0, `["` + long + `",1]`: 2, `[1,2`: 0, `[1,2]…`: 0, `{"a":1}`: 0, `[ "\"]", [[]] , {} ]`: 3} {
		if got := len(Elements([]byte(value))); got != want {
			t.Errorf("%.20s has %d elements, want %d", value, got, want)
		}
	}
}

var tableElements = []string{"div", "table", "thead", "tbody", "tr", "th", "td", "p", "span"}

// parseMarkup returns the texts of a well-formed document that has only some elements.
func parseMarkup(t testing.TB, markup string, elements []string) (texts []string) {
	t.Helper()
	for d := xml.NewDecoder(strings.NewReader(markup)); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return texts
		} else if err != nil {
			t.Fatalf("%v in %.2000s", err, markup)
		}
		switch token := token.(type) {
		case xml.StartElement:
			if !slices.Contains(elements, token.Name.Local) {
				t.Fatalf("the element %s in %.2000s", token.Name.Local, markup)
			}
		case xml.CharData:
			texts = append(texts, string(token))
		}
	}
}

func randomText(r *rand.Rand) string {
	parts := []string{"a", "Name", " ", "<i>", "</td>", "]]>", "&", `"`, "$", "$$", `\(`, `\begin{x}`, "\x00", "\x1b[2J", "\n", "\r", "\u202e", "\uffff", "\xff", "日", "😀", "…", ",", "]"}
	var b strings.Builder
	for range r.IntN(5) {
		b.WriteString(strings.Repeat(parts[r.IntN(len(parts))], []int{1, 1, 1, 2, 300}[r.IntN(5)]))
	}
	return b.String()
}

// randomValue returns a value with about size parts. Lists often repeat one element, as tables do.
func randomValue(r *rand.Rand, size int) any {
	n := 1 + r.IntN(min(size, 120)+1)
	switch kind := r.IntN(4); {
	case size <= 1:
		return []any{nil, true, r.NormFloat64(), r.Int64(), "NaN", randomText(r), randomText(r), []int{}}[r.IntN(8)]
	case kind == 0:
		return slices.Repeat([]any{randomValue(r, size/n)}, n)
	case kind == 1:
		list := make([]any, n)
		for i := range list {
			list[i] = randomValue(r, size/n)
		}
		return list
	}
	object := map[string]any{}
	for range n {
		object[randomText(r)] = randomValue(r, size/n)
	}
	return object
}

func TestEveryValueGivesBoundedAndHarmlessOutput(t *testing.T) {
	r, tables := rand.New(rand.NewPCG(1, 2)), 0
	for range 300 {
		v := valueOf(t, randomValue(r, 1<<r.IntN(9)))
		switch r.IntN(4) {
		case 0:
			v.Shown = string(v.JSON[:r.IntN(len(v.JSON))]) + cutMark
		case 1:
			v.JSON[r.IntN(len(v.JSON))] = `[]{}",\:`[r.IntN(8)]
		}
		if checkOutput(t, v).HTML != "" {
			tables++
		}
	}
	if tables < 50 {
		t.Errorf("only %d values were tables", tables)
	}
	checkOutput(t, raw(strings.Repeat("[", 100_000)+strings.Repeat("]", 100_000), ""))
	checkOutput(t, valueOf(t, slices.Repeat([][]string{slices.Repeat([]string{strings.Repeat("$", 200)}, 20)}, maxRows)))
}

func FuzzRender(f *testing.F) {
	f.Add(`[{"a":1},{"a":2,"b":[]},null,"NaN"]`, "", "")
	f.Add(`{"a"`, "map[string]int", `{"a":1,"b"…`)
	f.Add(`{"Pix":"AAAA","Stride":4,"Rect":{"Max":{"X":1,"Y":1}}}`, "*image.RGBA", "")
	f.Add(`{"Pix":"AAAA","Stride":4611686018427387904,"Rect":{"Max":{"X":1,"Y":5}}}`, "*image.Gray", "")
	f.Add(`{"Pix":"////","Stride":3,"Rect":{"Max":{"X":3,"Y":1}},"Palette":[]}`, "image.Image", "")
	f.Add(`{"Y":"AAAA","Cb":"AA==","Cr":"","YStride":3,"CStride":1,"SubsampleRatio":2,"Rect":{"Min":{"X":-1},"Max":{"X":2,"Y":1}}}`, "*image.YCbCr", "")
	f.Fuzz(func(t *testing.T, data, goType, shown string) {
		checkOutput(t, Value{JSON: []byte(data), Type: goType, Shown: shown})
	})
}

func checkOutput(t *testing.T, v Value) Output {
	t.Helper()
	out := Render(v)
	if len(out.Text) > MaxTextBytes || len(out.HTML) > MaxHTMLBytes || !reflect.DeepEqual(out, Render(v)) {
		t.Fatalf("%.200s: %d bytes of text, %d of HTML, or another output the second time", v.JSON, len(out.Text), len(out.HTML))
	}
	line := Line(v, 80)
	if len(line) > 80+len(cutMark) || oneLine(line) != line || Visible(out.Text) != out.Text || !utf8.ValidString(out.HTML) {
		t.Fatalf("%.200s: line %q, text %q", v.JSON, line, out.Text)
	}
	for _, text := range parseMarkup(t, out.HTML, tableElements) {
		if len(text) > 1 && strings.ContainsAny(text, `$\`) || Visible(text) != text {
			t.Fatalf("%.200s: the HTML has the text %q", v.JSON, text)
		}
	}
	if list, err := SeriesOf("v", v); err == nil {
		checkChart(t, Chart{Series: list[:min(len(list), MaxSeries)]})
	}
	return out
}
