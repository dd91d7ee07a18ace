package live

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"farm/internal/engine/typeinfo"
	ns "farm/internal/namespace"
)

// TestPackages uses packages that give no access to the host.
func TestPackages(t *testing.T) {
	for _, x := range []struct {
		name, src, want string
		machine         bool // not supported by yaegi
	}{
		{"net/url", `import "net/url"
u, err := url.Parse("https://example.org/a%20b?q=1&r=x+y")
{ q := u.Query(); q.Set("q", "2"); u.RawQuery = q.Encode() }
u.Path + " " + u.String()`, `"/a b https://example.org/a%20b?q=2&r=x+y"`, false},
		{"compress/gzip", `import ("compress/gzip"; "bytes"; "io")
func pack(s string) []byte { var b bytes.Buffer; w := gzip.NewWriter(&b); io.WriteString(w, s); w.Close(); return b.Bytes() }
func unpack(b []byte) string { r, _ := gzip.NewReader(bytes.NewReader(b)); s, _ := io.ReadAll(r); return string(s) }
unpack(pack("hello"))`, `"hello"`, false},
		{"archive/zip", `import ("archive/zip"; "bytes"; "io"; "io/fs")
func first() string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	f, _ := w.Create("dir/a.txt")
	io.WriteString(f, "in a")
	w.Close()
	r, _ := zip.NewReader(bytes.NewReader(b.Bytes()), int64(b.Len()))
	text, _ := fs.ReadFile(r, "dir/a.txt")
	return r.File[0].Name + ":" + string(text)
}
first()`, `"dir/a.txt:in a"`, true},
		{"encoding/xml", `import "encoding/xml"
type Item struct { Name string ` + "`xml:\"name,attr\"`" + `; Tags []string ` + "`xml:\"tag\"`" + ` }
var it Item
err := xml.Unmarshal([]byte("<Item name='a'><tag>x</tag><tag>y</tag></Item>"), &it)
out, _ := xml.Marshal(it)
string(out)`, `"<Item name=\"a\"><tag>x</tag><tag>y</tag></Item>"`, true},
		{"encoding/gob", `import ("encoding/gob"; "bytes")
type P struct{ A int; B []string }
func copied(p P) (q P) { var b bytes.Buffer; gob.NewEncoder(&b).Encode(p); gob.NewDecoder(&b).Decode(&q); return }
copied(P{1, []string{"x"}})`, `{"A":1,"B":["x"]}`, true},
		{"path/filepath", `import "path/filepath"
filepath.Join("a", "..", "b", filepath.Base("/x/y.txt")) + filepath.Ext("z.csv")`, `"b/y.txt.csv"`, false},
		{"crypto/hmac", `import ("crypto/hmac"; "crypto/sha512"; "encoding/hex")
func sign(s string) string { m := hmac.New(sha512.New, []byte("key")); m.Write([]byte(s)); return hex.EncodeToString(m.Sum(nil)[:4]) }
sign("The quick brown fox jumps over the lazy dog")`, `"b42af090"`, false},
		{"image/png", `import ("image"; "image/color"; "image/png"; "bytes")
func size() image.Point {
	m := image.NewRGBA(image.Rect(0, 0, 3, 2))
	m.Set(1, 1, color.White)
	var b bytes.Buffer
	png.Encode(&b, m)
	n, _ := png.Decode(&b)
	return n.Bounds().Max
}
size()`, `{"X":3,"Y":2}`, true},
		{"html/template", `import ("html/template"; "strings")
func page(s string) string { var b strings.Builder; template.Must(template.New("p").Parse("<b>{{.}}</b>")).Execute(&b, s); return b.String() }
page("a<b")`, `"<b>a&lt;b</b>"`, true},
		{"os.ErrNotExist", `import ("os"; "fmt"; "errors")
errors.Is(fmt.Errorf("x: %w", os.ErrNotExist), os.ErrNotExist) && os.IsNotExist(os.ErrNotExist) && !os.IsExist(os.ErrNotExist)`, `true`, false},
		{"gonum/graph", `import ("gonum.org/v1/gonum/graph/simple"; "gonum.org/v1/gonum/graph/path"; "gonum.org/v1/gonum/graph/topo")
g := simple.NewWeightedDirectedGraph(0, 1e9)
g.SetWeightedEdge(simple.WeightedEdge{F: simple.Node(1), T: simple.Node(2), W: 5})
g.SetWeightedEdge(simple.WeightedEdge{F: simple.Node(2), T: simple.Node(3), W: 1})
g.SetWeightedEdge(simple.WeightedEdge{F: simple.Node(1), T: simple.Node(3), W: 9})
func shortest() float64 { _, w := path.DijkstraFrom(simple.Node(1), g).To(3); return w }
order, err := topo.Sort(g)
[]float64{shortest(), float64(order[2].ID())}`, `[6,3]`, true},
	} {
		if strings.HasPrefix(x.name, "gonum") && !typeinfo.HasGonum() {
			continue
		}
		for _, engine := range ns.Engines() {
			if engine == ns.EngineYaegi && x.machine {
				continue
			}
			t.Run(x.name+" on "+engine, func(t *testing.T) {
				l := newOn(t, engine, LoadOptions{})
				defer l.Close()
				var got, want any
				if err := json.Unmarshal(mustRun(t, l, x.src).JSON, &got); err != nil {
					t.Fatal(err)
				}
				if err := json.Unmarshal([]byte(x.want), &want); err != nil {
					t.Fatal(err)
				}
				if !reflect.DeepEqual(got, want) {
					t.Errorf("%v, want %v", got, want)
				}
			})
		}
	}
}

// TestPackagesReachNothing checks that cells cannot use package members that access files
// or change the process.
func TestPackagesReachNothing(t *testing.T) {
	for src, want := range map[string]string{
		"import \"path/filepath\"\nfilepath.Glob(\"*\")":                "2:10: path/filepath.Glob is not allowed: a cell has no files",
		"import \"path/filepath\"\nf := filepath.WalkDir":               "2:15: path/filepath.WalkDir is not allowed: a cell has no files",
		"import \"archive/zip\"\nzip.OpenReader(\"a\")":                 "2:5: archive/zip.OpenReader is not allowed: a cell has no files: use zip.NewReader",
		"import \"html/template\"\ntemplate.New(\"\").ParseGlob(\"*\")": "2:18: html/template.Template.ParseGlob is not allowed: a cell has no files",
		"import \"encoding/gob\"\ngob.Register(1)":                      "2:5: encoding/gob.Register is not allowed: it changes the whole process",
		"import \"crypto/rand\"\nrand.Reader = nil":                     "2:1: changing crypto/rand.Reader is not allowed",
		"import \"io\"\nio.EOF = nil":                                   "2:1: changing io.EOF is not allowed",
		"import \"os\"\nos.ErrNotExist = nil":                           "2:1: changing os.ErrNotExist is not allowed",
		"import \"net/http\"":                                           "a cell has no network",
	} {
		if _, err := run(t, New(LoadOptions{}), src); err == nil || !strings.HasPrefix(strings.TrimPrefix(err.Error(), "1:8: package \"net/http\" is not allowed: "), want) {
			t.Errorf("%s: %v, want %q", src, err, want)
		}
	}
	l := New(LoadOptions{})
	if _, err := runOn(t, l, ns.EngineYaegi, "import \"encoding/xml\""); err == nil || !strings.Contains(err.Error(), "use --engine vm") {
		t.Errorf("on the interpreter: %v", err)
	}
}
